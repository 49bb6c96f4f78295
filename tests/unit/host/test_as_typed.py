"""`lint` finds what the host would not get as it was typed, or would never read (HST-7)."""

import pytest

from tests.unit.host.test_commands import linted

REBOOT = "\ninterrupt: {type: reboot}"
RESTART = "\ninterrupt: {type: service, services: [%s]}"
CONTAINERD = "host: {configFiles: [{path: /etc/containerd/config.toml, set: {a: 1}}]}"


@pytest.mark.parametrize(
    ("package", "severity", "message"),
    [
        ("host: {kernelArguments: [a=b, console=ttyS0,115200n8]}" + REBOOT, "warning", '"console=ttyS0,115200n8"'),
        ("host: {kernelArguments: [isolcpus=2,3,4]}" + REBOOT, "error", 'quote it: "isolcpus=2,3,4"'),
        ("host: {kernelArguments: [isolcpus=1-3, 5-7]}" + REBOOT, "warning", "quote the whole argument"),
        ("host: {kernelModules: [{name: a, parameters: [ids=a,b]}]}", "warning", 'quote it: "ids=a,b"'),
        ("host: {kernelArguments: [root=/dev/sdb]}" + REBOOT, "warning", "decides what the host boots"),
        ("host: {kernelArguments: [init=/bin/sh]}" + REBOOT, "warning", "decides what the host boots"),
        ("host: {sysfs: {/sys/a: 00000010}}", "warning", 'the host gets 8; quote it: "00000010"'),
        ("host: {sysfs: {/sys/a: 0x10}}", "warning", "the host gets 16"),
        ("host: {sysctls: {vm.a: 1e3}}", "warning", "the host gets 1000"),
        ("host: {files: [{path: /a, content: a, owner: 010}]}", "warning", "the host gets 8"),
        ("host: {configFiles: [{path: /a.json, set: {a: {b: [1.10]}}}]}", "warning", "the host gets 1.1"),
        ("host: {configFiles: [{path: /a.json, set: {a: off}}]}", "warning", "the host gets false"),
        ("host: {configFiles: [{path: /a.json, set: {a: {on: 1}}}]}", "warning", 'read as true; quote it: "on"'),
        ("host: {kubelet: {maxPods: 0110}}" + REBOOT, "warning", "the host gets 72"),
        (CONTAINERD + RESTART % "kubelet", "warning", "add containerd to"),
        ("host: {files: [{path: /a, content: a, mode: 420}]}", "error", '"0644"'),
        ("host: {files: [{path: /a, content: a, mode: 493}]}", "error", '"0755"'),
        ("host: {files: [{path: /a, content: a, mode: 440}]}", "error", '"440"'),
        ("host: {sysctls: {kernel.panic: 0}}", "warning", "protectKernelDefaults does not start otherwise; write 10"),
        ("host: {sysctls: {net.ipv4.conf.*.rp_filter: 0}}", "error", "list each key"),
        ("host: {files: [{path: /etc/rancher/k3s/config.yaml, content: 'a: b'}]}", "warning", "a service interrupt"),
        ('host: {files: [{path: /a, content: "#!/bin/sh\\r\\n"}]}', "warning", "#! line"),
        ('host: {scripts: [{name: a, apply: "#!/bin/sh\\r\\na"}]}', "warning", "#! line"),
        ("host: {lines: [{path: /etc/default/grub, line: a}]}" + REBOOT, "warning", "use kernelArguments"),
        ("host: {files: [{path: /etc/sysctl.d/a.conf, content: a}]}", "warning", "use sysctls"),
    ],
)
def test_a_value_without_its_effect_gets_one_finding(package, severity, message):
    """HST-7, CFG-4"""
    *findings, _ = linted(package)[1].splitlines()
    assert [(f": {severity}: " in each, message in each) for each in findings] == [(True, True)], findings


@pytest.mark.parametrize(
    "package",
    [
        "host: {kernelArguments: [a=1,b=2, nosmt, 'isolcpus=2,3', rootdelay=5]}" + REBOOT,
        "host: {sysctls: {vm.overcommit_memory: 1, vm.panic_on_oom: 0, kernel.panic: 10, kernel.panic_on_oops: 1}}",
        "host: {sysfs: {/sys/a: '010', -/sys/b: -1}}",
        "host: {configFiles: [{path: /a.json, set: {a: True, b: 1.5, c: 7}}]}",
        "host: {configFiles: [{path: /a.json, set: {'on': 1, 80: a}}]}",
        "host: {kubelet: {memoryThrottlingFactor: 0.90, failSwapOn: no}}" + REBOOT,
        CONTAINERD + RESTART % "kubelet, containerd.service",
        "host: {lines: [{path: /etc/default/grub, line: a}], scripts: [{name: a, apply: update-grub}]}",
        "host: {files: [{path: /etc/sysctl.d/a.conf, content: a}]}" + REBOOT,
    ],
)
def test_a_value_with_its_effect_gets_none(package):
    """HST-7"""
    assert linted(package) == (0, "0 errors, 0 warnings\n")
