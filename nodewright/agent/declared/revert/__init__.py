"""Lets a host undo a change that no pod confirms (RVT).

The agent stores each step of the undo as a shell script before it makes the write. A systemd timer runs `revert.sh`,
which counts the time and runs these steps. `docs/design/agent.md` describes the files.
"""
