"""Parse kubeconfig files and merge them by kubectl's rules."""

import json
import os
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import msgspec
import yaml

from controller_runtime.transport.errors import ConfigError

COMPARE: Final = "check it with `kubectl config view`"


class Extension(msgspec.Struct, frozen=True):
    """Data that a kubeconfig keeps for other programs."""

    name: str = ""
    extension: Any = None


class Cluster(msgspec.Struct, rename="kebab"):
    """An entry of the `clusters` list in a kubeconfig."""

    server: str = ""
    tls_server_name: str = ""
    insecure_skip_tls_verify: bool = False
    certificate_authority: str = ""
    certificate_authority_data: str | None = None
    proxy_url: str = ""
    disable_compression: bool = False
    extensions: tuple[Extension, ...] = ()


class Variable(msgspec.Struct, frozen=True):
    """An environment variable of a credential plugin."""

    name: str
    value: str = ""


class Exec(msgspec.Struct, rename="camel"):
    """The `exec` section of a kubeconfig user, which says how to run the credential plugin."""

    command: str = ""
    args: tuple[str, ...] = ()
    env: tuple[Variable, ...] = ()
    api_version: str = ""
    install_hint: str = ""
    provide_cluster_info: bool = False
    interactive_mode: str = ""


class AuthProvider(msgspec.Struct):
    """The `auth-provider` section of a kubeconfig user. It is the older alternative to credential plugins."""

    name: str = ""
    config: dict[str, str] = {}


class User(msgspec.Struct, rename="kebab"):
    """An entry of the `users` list in a kubeconfig."""

    client_certificate: str = ""
    client_certificate_data: str = ""
    client_key: str = ""
    client_key_data: str = ""
    token: str = ""
    token_file: str = msgspec.field(default="", name="tokenFile")
    username: str = ""
    password: str = ""
    as_user: str = msgspec.field(default="", name="as")
    as_uid: str = ""
    as_groups: tuple[str, ...] = ()
    as_user_extra: dict[str, tuple[str, ...]] = {}
    auth_provider: AuthProvider | None = None
    exec: Exec | None = None


class Context(msgspec.Struct, frozen=True):
    """An entry of the `contexts` list in a kubeconfig."""

    cluster: str = ""
    user: str = ""
    namespace: str = ""


@dataclass(slots=True)
class Kubeconfig:
    """The merged content of kubeconfig files. All paths in it are absolute."""

    current_context: str = ""
    clusters: dict[str, Cluster] = field(default_factory=dict)
    users: dict[str, User] = field(default_factory=dict)
    contexts: dict[str, Context] = field(default_factory=dict)
    user_files: dict[str, Path] = field(default_factory=dict)
    """The file that defines each user."""


class _Entry(msgspec.Struct):
    name: str = ""
    cluster: Cluster = msgspec.field(default_factory=Cluster)
    user: User = msgspec.field(default_factory=User)
    context: Context = Context()


class _File(msgspec.Struct, rename="kebab"):
    current_context: str = ""
    clusters: tuple[_Entry, ...] = ()
    users: tuple[_Entry, ...] = ()
    contexts: tuple[_Entry, ...] = ()


def merge_files(paths: Iterable[Path]) -> Kubeconfig:
    """Read and merge kubeconfig files.

    If several files set the current context, or define an entry with the same name, the first file wins.

    Raises:
        ConfigError: a file cannot be read or is not a kubeconfig.
    """
    merged = Kubeconfig()
    for path in paths:
        content, folder = _read(path), path.absolute().parent
        merged.current_context = merged.current_context or content.current_context
        for entry in content.clusters:
            entry.cluster.certificate_authority = _beside(folder, entry.cluster.certificate_authority)
            merged.clusters.setdefault(entry.name, entry.cluster)
        for entry in content.users:
            _resolve_paths(entry.user, folder)
            merged.users.setdefault(entry.name, entry.user)
            merged.user_files.setdefault(entry.name, path.absolute())
        for entry in content.contexts:
            merged.contexts.setdefault(entry.name, entry.context)
    return merged


def parse(content: bytes) -> Any:
    """Return the first document of a file in YAML or JSON."""
    try:
        return json.loads(content)  # JSON may be indented with tabs, which YAML rejects
    except ValueError:
        return next(yaml.load_all(content, Loader=getattr(yaml, "CSafeLoader", yaml.SafeLoader)), None)


def _read(path: Path) -> _File:
    try:
        document = parse(path.read_bytes())
        return msgspec.convert({} if document is None else _as_text(document), _File, strict=False)
    except OSError as error:
        raise ConfigError(f"cannot read the kubeconfig {path}: {error.strerror}") from error
    except (yaml.YAMLError, ValueError, msgspec.ValidationError, RecursionError) as error:
        raise ConfigError(f"{path} is not a valid kubeconfig: {_problem(error)}; {COMPARE}") from None


def _problem(error: Exception) -> str:
    """Describe a parse error. Do not quote the line, because it may contain a secret."""
    if isinstance(error, yaml.MarkedYAMLError) and error.problem_mark is not None:
        return f"line {error.problem_mark.line + 1}: {error.problem}"
    return str(error) if isinstance(error, msgspec.ValidationError) else "it is not YAML"


def _as_text(value: Any) -> Any:
    """Drop null fields from parsed YAML, and convert numbers and dates to strings.

    Values under an `extension` key are left unchanged.
    """
    if isinstance(value, dict):
        return {key: each if key == "extension" else _as_text(each) for key, each in value.items() if each is not None}
    if isinstance(value, list):
        return [_as_text(each) for each in value]
    return value if isinstance(value, bool | None) else str(value)


def _resolve_paths(user: User, folder: Path) -> None:
    user.client_certificate = _beside(folder, user.client_certificate)
    user.client_key = _beside(folder, user.client_key)
    user.token_file = _beside(folder, user.token_file)
    if user.exec is not None and os.sep in user.exec.command:  # a bare name is looked up on the PATH
        user.exec.command = _beside(folder, user.exec.command)


def _beside(folder: Path, name: str) -> str:
    return os.path.normpath(folder / name) if name else ""
