"""The chart's values for hook endpoints."""

import json

import pytest

from nodewright.operator.hooks.endpoints import Endpoints
from tests.chart.test_chart import by_name, environment

API_SERVER, DESK = {"ports": [{"port": 6443}]}, {"ports": [{"port": 8443}]}


def test_the_operator_reads_the_file_that_hook_endpoints_makes(render, tmp_path):
    """HOK-1, CON-27"""
    more = {"headers": {"X-Scope-OrgID": "1"}, "proxyUrl": "http://proxy.example:3128"}
    endpoints = {
        "desk": {"url": "https://desk.example/nodes?a=b", "format": "slack"},
        "chat": {"url": "https://chat.example", "format": "teams", **more},
        "mutual": {"url": "https://desk.example", "certFile": "/hooks/tls.crt", "keyFile": "/hooks/tls.key"},
    }
    manifests = render(f"hookEndpoints={json.dumps(endpoints)}", 'hookSecret="hooks"')
    named = by_name(manifests)
    pod = named["Deployment/nodewright-operator"]["spec"]["template"]["spec"]
    volumes = {each["name"]: each for each in pod["volumes"]}
    mounted = {each["mountPath"]: volumes[each["name"]] for each in pod["containers"][0]["volumeMounts"]}
    folder, _, key = environment(manifests)["HOOK_ENDPOINTS_FILE"].rpartition("/")
    (tmp_path / key).write_text(named[f"ConfigMap/{mounted[folder]['configMap']['name']}"]["data"][key])
    endpoint = Endpoints(str(tmp_path / key)).get("desk")
    assert {"url": str(endpoint.url), "format": endpoint.format} == endpoints["desk"]
    chat = Endpoints(str(tmp_path / key)).get("chat")
    assert {"headers": dict(chat.headers), "proxyUrl": chat.proxy} == more
    assert mounted["/hooks"]["secret"]["secretName"] == "hooks"
    assert "NetworkPolicy/nodewright-operator-egress" not in named


def test_the_egress_policy_never_leaves_out_the_api_server(render):
    """CON-27"""
    hooks = f"networkPolicy.egress.hookEndpoints={json.dumps([DESK])}"
    named = by_name(render(hooks, f"networkPolicy.egress.apiServer={json.dumps([API_SERVER])}"))
    dns, *rules = named["NetworkPolicy/nodewright-operator-egress"]["spec"]["egress"]
    assert ({each["port"] for each in dns["ports"]}, rules) == ({53, 5353}, [API_SERVER, DESK])
    with pytest.raises(Exception, match=r"set networkPolicy\.egress\.apiServer too"):
        render(hooks)
