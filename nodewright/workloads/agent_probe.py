"""The command with which a Job's first container checks that the agent has a feature (HST-9)."""


def probe_command(feature: str, lack: str) -> list[str]:
    """Return the command. `lack` ends the sentence that reports an agent without the feature."""
    script = f"""\
nodewright-agent --supports {feature} 2>/dev/null && exit
problem="the agent image $AGENT_IMAGE {lack}"
problem="$problem; set AGENT_IMAGE or agentImageOverride to the agent of the operator's release"
echo "$problem" >&2
[ ! -e /dev/termination-log ] || echo "$problem" >/dev/termination-log
exit 1
"""
    return ["/bin/sh", "-c", script]
