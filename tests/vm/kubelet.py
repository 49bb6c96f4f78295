"""The guest's kubelet: what it has in force, and how to run it without a control plane."""

import contextlib
import http.client
import json
import ssl

from tests.vm.machine import GUEST_ADDRESS

_FLAG = "--kubeconfig=/etc/kubernetes/kubeconfig"
_STARTERS = "$(ls /etc/systemd/system/kubelet.service /usr/local/bin/node-config 2>/dev/null)"
_RELOAD = "systemctl daemon-reload; [ ! -e /usr/local/bin/node-config ] || node-config"


def in_force(guest):
    """Wait until the running kubelet answers, and return its configuration."""
    found = {}

    def answers():
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # it signs its own certificate
        connection = http.client.HTTPSConnection(GUEST_ADDRESS, 10250, timeout=60, context=context)
        with contextlib.suppress(OSError), contextlib.closing(connection):
            connection.request("GET", "/configz")
            found.update(json.load(connection.getresponse())["kubeletconfig"])
        return found

    guest.wait("the kubelet", answers)
    return found


@contextlib.contextmanager
def standalone(guest, flag):
    """Run containerd and a kubelet that has this flag instead of an API server, also after a reboot."""
    guest.sh(f"sed -i 's|{_FLAG}|{flag}|' {_STARTERS}; touch /etc/kubernetes/kubeconfig; {_RELOAD}")
    guest.sh("systemctl -q enable --now containerd kubelet")
    try:
        yield
    finally:
        guest.sh("systemctl -q disable --now kubelet containerd; rm /etc/kubernetes/kubeconfig")
        guest.sh(f"sed -i 's|{flag}|{_FLAG}|' {_STARTERS}; {_RELOAD}")
