"""Find the cluster and the credentials as kubectl does. The operator and the kubectl plugin both use `load_config`."""

import base64
import copy
import dataclasses
import logging
import os
import re
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Final
from urllib.parse import quote, unquote, urlsplit

from controller_runtime.transport.auth_providers import provider_credential
from controller_runtime.transport.config import ClientConfig, Credential, check_trust
from controller_runtime.transport.credential_plugin import CredentialPlugin
from controller_runtime.transport.errors import ConfigError
from controller_runtime.transport.kubeconfig_files import COMPARE, Cluster, Context, Kubeconfig, User, merge_files
from controller_runtime.transport.proxies import checked_proxy, proxy_of_environment
from controller_runtime.transport.resolved import Resolved

_logger = logging.getLogger(__name__)

SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_STDERR: Final = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class Overrides:
    """kubectl's global flags that replace parts of a kubeconfig. Each field has the name of its flag."""

    cluster: str = ""
    user: str = ""
    server: str = ""
    certificate_authority: str = ""
    insecure_skip_tls_verify: bool = False
    tls_server_name: str = ""
    disable_compression: bool = False
    client_certificate: str = ""
    client_key: str = ""
    token: str = field(default="", repr=False)
    username: str = ""
    password: str = field(default="", repr=False)
    as_user: str = ""
    as_uid: str = ""
    as_groups: tuple[str, ...] = ()
    as_user_extra: tuple[tuple[str, str], ...] = ()
    request_timeout: float | None = None


async def load_config(
    kubeconfig: Path | None,
    context: str | None = None,
    *,
    overrides: Overrides | None = None,
    command: bool = False,
    attended: bool | None = None,
) -> ClientConfig:
    """Load the cluster's address and credentials from the given kubeconfig, or from the default locations.

    Without a path, this function tries `KUBECONFIG`, the pod's service account and `~/.kube/config`, in that order.
    Command-line tools pass `command=True`, which tries the service account last, as kubectl does.

    If `attended` is true, a credential plugin may prompt the user. By default, prompts are allowed if standard
    error is a terminal.

    Raises:
        ConfigError: no configuration was found, or it cannot be used.
    """
    return await _load(
        kubeconfig, context, overrides or Overrides(), SERVICE_ACCOUNT, command=command, attended=attended
    )


async def resolve(
    kubeconfig: str | None,
    context: str | None,
    *,
    scratch: str = "",
    service_account: Path = SERVICE_ACCOUNT,
) -> Resolved:
    """Find the same configuration as `load_config`, and return it as plain data. No certificate is parsed.

    `service_account` is the directory of the pod's credentials. `scratch` is ignored, because nothing is written.

    Raises:
        ConfigError: no configuration was found, or it cannot be used.
    """
    path = Path(kubeconfig) if kubeconfig else None
    return Resolved.of(await _load(path, context, Overrides(), service_account, check_certificates=False))


async def _load(
    kubeconfig: Path | None,
    context: str | None,
    flags: Overrides,
    service_account: Path,
    *,
    command: bool = False,
    attended: bool | None = False,
    check_certificates: bool = True,
) -> ClientConfig:
    files = _files(kubeconfig)
    merged = merge_files(files) if command or kubeconfig or context or not _prefers_pod() else Kubeconfig()
    may_use_pod = (command or _prefers_pod()) and not (kubeconfig or context or flags.server)
    if may_use_pod and _is_in_pod() and not (merged.current_context or flags.cluster):
        merged = _of_service_account(service_account, with_token=not flags.token)
    elif not files and not flags.server:
        raise ConfigError(f"no kubeconfig at {_searched(kubeconfig)}")
    chosen = _context(merged, context, flags, _searched(kubeconfig))
    cluster = _cluster(merged.clusters.get(chosen.cluster, Cluster()), flags)
    user = _user(merged.users.get(chosen.user, User()), flags)
    config = _with_cluster(cluster, chosen, flags)
    if not command:
        _warn_if_unprotected(config)
    if not config.server.startswith("https:") and config.server != _stored_server(merged, chosen):
        # As with kubectl: `--server http://localhost:8001` must not send the credentials of a context in clear text.
        return dataclasses.replace(config, impersonation=_impersonation(user))
    config = _with_user(config, user)
    if check_certificates:
        check_trust(config)
    attended = os.isatty(_STDERR) if attended is None else attended
    refresh: Callable[[], Awaitable[Credential]]
    if config.token or config.token_file or config.authorization:
        return config
    if user.exec is not None and not (config.cert_file or config.cert_pem):
        refresh = CredentialPlugin(user.exec, cluster, attended).credential
    elif user.auth_provider is not None:
        refresh = partial(provider_credential, merged.user_files[chosen.user], chosen.user)
    else:
        return config
    return dataclasses.replace(config, credential=await refresh(), refresh=refresh, attended=command and attended)


# --- finding the entries ---------------------------------------------------------------------------------------------


def _searched(kubeconfig: Path | None) -> str:
    return str(kubeconfig or os.environ.get("KUBECONFIG") or os.path.expanduser("~/.kube/config"))  # noqa: PTH111


def _files(kubeconfig: Path | None) -> list[Path]:
    """Return the kubeconfig files that exist. Raise ConfigError if an explicitly given path does not exist."""
    names = [str(kubeconfig)] if kubeconfig and os.path.exists(kubeconfig) else _searched(kubeconfig).split(os.pathsep)  # noqa: PTH110
    # `os.path` does not raise for a missing home directory, or for one that may not be entered.
    found = [Path(name) for name in map(os.path.expanduser, names) if os.path.exists(name)]  # noqa: PTH110
    if kubeconfig and not found:
        raise ConfigError(f"no kubeconfig at {kubeconfig}")
    return found


def _is_in_pod() -> bool:
    return bool(os.environ.get("KUBERNETES_SERVICE_HOST"))


def _prefers_pod() -> bool:
    return _is_in_pod() and not os.environ.get("KUBECONFIG")


def _of_service_account(folder: Path, *, with_token: bool) -> Kubeconfig:
    """Build a kubeconfig for the pod's service account.

    The kubeconfig contains the path of the token, not its value, because the kubelet rotates the token.
    """
    host, port = os.environ["KUBERNETES_SERVICE_HOST"], os.environ.get("KUBERNETES_SERVICE_PORT") or "443"
    token, namespace = folder / "token", folder / "namespace"
    if not token.is_file():
        raise ConfigError(f"no kubeconfig, and the pod has no service account token at {token}")
    server = f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"
    own = namespace.read_text(encoding="utf-8").strip() if namespace.is_file() else ""
    return Kubeconfig(
        current_context="pod",
        clusters={"pod": Cluster(server=server, certificate_authority=str(folder / "ca.crt"))},
        users={"pod": User(token_file=str(token) if with_token else "")},
        contexts={"pod": Context(cluster="pod", user="pod", namespace=own)},
    )


def _context(merged: Kubeconfig, name: str | None, flags: Overrides, where: str) -> Context:
    def missing(kind: str, wanted: str) -> ConfigError:
        return ConfigError(f"{where} has no {kind} {wanted!r}; {COMPARE}")

    current = name or merged.current_context
    if current not in merged.contexts and (name or (current and not (flags.server or flags.cluster))):
        raise missing("context", current)
    stored = merged.contexts.get(current, Context())
    chosen = Context(flags.cluster or stored.cluster, flags.user or stored.user, stored.namespace)
    if flags.user and flags.user not in merged.users:
        raise missing("user", flags.user)
    if chosen.cluster and chosen.cluster not in merged.clusters and (flags.cluster or not flags.server):
        raise missing("cluster", chosen.cluster)
    if not flags.server and not _stored_server(merged, chosen):
        lacks = f"server for the cluster {chosen.cluster!r}" if chosen.cluster else "current context with a cluster"
        raise ConfigError(f"{where} has no {lacks}; {COMPARE}")
    return chosen


def _stored_server(merged: Kubeconfig, chosen: Context) -> str:
    return merged.clusters.get(chosen.cluster, Cluster()).server.rstrip("/")


# --- applying the flags ----------------------------------------------------------------------------------------------


def _cluster(stored: Cluster, flags: Overrides) -> Cluster:
    cluster = copy.copy(stored)
    if flags.insecure_skip_tls_verify and flags.certificate_authority:
        raise ConfigError("--certificate-authority and --insecure-skip-tls-verify cannot be combined; remove one")
    if flags.insecure_skip_tls_verify or flags.certificate_authority:
        cluster.insecure_skip_tls_verify = flags.insecure_skip_tls_verify
        cluster.certificate_authority, cluster.certificate_authority_data = flags.certificate_authority, None
    if flags.server or flags.tls_server_name:  # the stored name belongs to the stored server
        cluster.server, cluster.tls_server_name = flags.server or cluster.server, flags.tls_server_name
    cluster.disable_compression |= flags.disable_compression
    return cluster


def _user(stored: User, flags: Overrides) -> User:
    user = copy.copy(stored)
    if flags.client_certificate:
        user.client_certificate, user.client_certificate_data = flags.client_certificate, ""
    if flags.client_key:
        user.client_key, user.client_key_data = flags.client_key, ""
    user.token = flags.token or user.token  # a tokenFile still wins, as with kubectl
    if flags.username and (user.token or user.token_file):
        raise ConfigError("--username cannot be combined with a token; choose another --user")
    user.username, user.password = flags.username or user.username, flags.password or user.password
    user.as_user, user.as_uid = flags.as_user or user.as_user, flags.as_uid or user.as_uid
    user.as_groups = flags.as_groups or user.as_groups
    user.as_user_extra = user.as_user_extra | {
        key: tuple(value for name, value in flags.as_user_extra if name == key) for key, _ in flags.as_user_extra
    }
    return user


# --- building the client's configuration -----------------------------------------------------------------------------


def _with_cluster(cluster: Cluster, chosen: Context, flags: Overrides) -> ClientConfig:
    server, authorization = _server(cluster.server)
    data, file = cluster.certificate_authority_data, cluster.certificate_authority
    authority = None if data is None or (file and not data) else _pem(data, "certificate-authority-data")
    return ClientConfig(
        server=server,
        ca_file=Path(file) if file and authority is None and server.startswith("https:") else None,
        ca_pem=authority,
        insecure=cluster.insecure_skip_tls_verify,
        server_name=cluster.tls_server_name or None,
        authorization=authorization,
        proxy=checked_proxy(cluster.proxy_url, "proxy-url") if cluster.proxy_url else proxy_of_environment(server),
        namespace=chosen.namespace or None,
        compression=not cluster.disable_compression,
        request_timeout=flags.request_timeout,
    )


def _warn_if_unprotected(config: ClientConfig) -> None:
    if config.server.startswith("http:"):
        _logger.warning("the connection to %s is not encrypted", config.server)
    elif config.insecure:
        _logger.warning("insecure-skip-tls-verify is set: the certificate of %s is not verified", config.server)


def _server(text: str) -> tuple[str, str | None]:
    """Return a server's URL without credentials, and an `Authorization` header or None.

    If the address includes `user:password@`, the header contains these credentials for basic authentication.
    """
    try:
        parts = urlsplit(text if "://" in text else f"http://{text}")
        usable = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        usable = False
    if not usable or re.search(r"\s", text):
        shown = re.sub(r"[^/]*@", "", text)
        raise ConfigError(f"{shown!r} is not the address of an API server; write it like https://HOST:6443")
    url = f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}{parts.path.rstrip('/')}"
    return url, _basic(unquote(parts.username), unquote(parts.password or "")) if parts.username else None


def _with_user(config: ClientConfig, user: User) -> ClientConfig:
    certificate = (
        _pem(user.client_certificate_data, "client-certificate-data") if user.client_certificate_data else None
    )
    key = _pem(user.client_key_data, "client-key-data") if user.client_key_data else None
    if (certificate or user.client_certificate) and not (key or user.client_key):
        raise ConfigError("the kubeconfig user has a client certificate but no key; add client-key or client-key-data")
    token_file = Path(user.token_file) if user.token_file else None
    if token_file is not None and not _has_token(token_file):
        if not user.token:
            raise ConfigError(f"the tokenFile {token_file} is missing, empty or unreadable; sign in again")
        token_file = None
    if not user.token.strip().isprintable():
        raise ConfigError("the token contains a control character; copy it again")
    return dataclasses.replace(
        config,
        cert_file=Path(user.client_certificate) if user.client_certificate and not certificate else None,
        key_file=Path(user.client_key) if user.client_key and not key else None,
        cert_pem=certificate,
        key_pem=key,
        token_file=token_file,
        token=user.token or None,
        authorization=_basic(user.username, user.password) if user.username else config.authorization,
        impersonation=_impersonation(user),
    )


def _has_token(path: Path) -> bool:
    try:
        return bool(path.read_text(encoding="utf-8").strip())
    except (OSError, ValueError):
        return False


def _basic(username: str, password: str) -> str:
    return "Basic " + base64.b64encode(f"{username}:{password}".encode(errors="surrogateescape")).decode()


def _pem(data: str, name: str) -> str:
    """Decode a base64 kubeconfig field, such as `certificate-authority-data`, into PEM text.

    An empty value is an error. Otherwise the client would silently trust the system's CAs instead.
    """
    try:
        text = base64.b64decode("".join(data.split()), validate=True).decode(errors="replace")
    except ValueError:
        text = ""
    if "-----BEGIN" not in text:
        raise ConfigError(f"{name} is not base64-encoded PEM; fix it or remove it")
    return text


def _impersonation(user: User) -> tuple[tuple[str, str], ...]:
    headers = tuple(_impersonation_headers(user))
    if headers and not user.as_user:
        raise ConfigError(
            "impersonating a group, UID or extra field needs a user too; add --as, or `as` in the kubeconfig"
        )
    if not all(value.isprintable() for _, value in headers):
        raise ConfigError("the user, group, UID or extra field to impersonate contains a control character; remove it")
    return headers


def _impersonation_headers(user: User) -> Iterator[tuple[str, str]]:
    if user.as_user:
        yield "Impersonate-User", user.as_user
    if user.as_uid:
        yield "Impersonate-Uid", user.as_uid
    for group in user.as_groups:
        yield "Impersonate-Group", group
    for key, values in user.as_user_extra.items():
        for value in values:
            yield f"Impersonate-Extra-{quote(key.lower(), safe='')}", value
