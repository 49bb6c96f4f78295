"""Runs a kubeconfig's credential plugin (`exec`), following the `client.authentication.k8s.io` protocol."""

import asyncio
import base64
import contextlib
import os
import signal
import subprocess
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import msgspec

from controller_runtime.transport.config import Credential
from controller_runtime.transport.errors import ConfigError
from controller_runtime.transport.kubeconfig_files import Cluster, Exec

UNATTENDED_TIMEOUT = 60.0
END_TIMEOUT = 5.0
_CLUSTER_EXTENSION: Final = "client.authentication.k8s.io/exec"
_STDIN: Final = 0


class _Status(msgspec.Struct, rename="camel"):
    token: str | None = None
    client_certificate_data: str | None = None
    client_key_data: str | None = None
    expiration_timestamp: datetime | None = None


class _ExecCredential(msgspec.Struct, rename="camel"):
    api_version: str = ""
    status: _Status | None = None


@dataclass(frozen=True, slots=True)
class CredentialPlugin:
    """Runs the credential plugin (`exec` in a kubeconfig) for one cluster.

    `attended` means that a user is present. The plugin then runs as it would under kubectl: it shares this process's
    standard error, may use the terminal, and has no timeout. Otherwise the plugin's standard error is discarded,
    because secrets must not reach a log.
    """

    settings: Exec
    cluster: Cluster
    attended: bool

    async def credential(self) -> Credential:
        """Run the plugin and return its credential.

        Raises:
            ConfigError: the plugin is missing, fails, or prints no credential.
        """
        if not self.settings.command or not self.settings.api_version:
            raise ConfigError("the `exec` section of the kubeconfig user needs both `command` and `apiVersion`")
        child = await self._start(interactive=self._is_interactive())
        try:
            async with asyncio.timeout(None if self.attended else UNATTENDED_TIMEOUT):
                output, _ = await child.communicate()
        except TimeoutError:
            raise self._error(
                f"did not finish within {UNATTENDED_TIMEOUT:g} s; it may be waiting for a sign-in"
            ) from None
        finally:
            await self._end(child)
        if child.returncode != 0:
            advice = "see its output above" if self.attended else "run it by hand to see why"
            command = self.settings.command
            raise ConfigError(f"the credential plugin failed: {command} exited with {child.returncode}; {advice}")
        return self._decode(output)

    def _is_interactive(self) -> bool:
        mode = self.settings.interactive_mode or "IfAvailable"
        if mode not in ("Never", "IfAvailable", "Always"):
            raise self._error(f"has an invalid interactiveMode {mode!r}; use Never, IfAvailable or Always")
        available = self.attended and os.isatty(_STDIN)
        if mode == "Always" and not available:
            raise self._error("needs a terminal (interactiveMode: Always), but standard input is not a terminal")
        return available and mode != "Never"

    async def _start(self, *, interactive: bool) -> asyncio.subprocess.Process:
        settings = self.settings
        spec: dict[str, Any] = {"interactive": interactive}
        if settings.provide_cluster_info:
            spec["cluster"] = _cluster_information(self.cluster)
        request = msgspec.json.encode({"kind": "ExecCredential", "apiVersion": settings.api_version, "spec": spec})
        own = {variable.name: variable.value for variable in settings.env}
        try:
            return await asyncio.create_subprocess_exec(
                settings.command,
                *settings.args,
                stdin=None if interactive else subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=None if self.attended else subprocess.DEVNULL,
                env={**os.environ, **own, "KUBERNETES_EXEC_INFO": request.decode()},
                start_new_session=not self.attended,  # a new session has no terminal
            )
        except FileNotFoundError:
            problem = "does not exist" if os.sep in settings.command else "is not on the PATH"
            hint = " ".join(settings.install_hint.split())
            raise self._error(f"{problem}; install it" + (f": {hint}" if hint else "")) from None
        except (OSError, ValueError) as error:
            raise self._error(f"cannot be started: {error}") from error

    async def _end(self, child: asyncio.subprocess.Process) -> None:
        """Kill the plugin's process if it is still running, and wait for it to exit.

        The plugin's child processes are killed too, except when a user is present (`attended`). In that case, a child
        process may be the browser that was opened for the sign-in.
        """
        with contextlib.suppress(ProcessLookupError):
            if self.attended:
                child.kill()
            else:
                os.killpg(child.pid, signal.SIGKILL)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(END_TIMEOUT):
                await child.communicate()

    def _decode(self, output: bytes) -> Credential:
        try:
            response = msgspec.json.decode(output, type=_ExecCredential)
        except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
            raise self._error(f"did not print an ExecCredential ({error}); run it by hand to see why") from None
        if response.api_version != self.settings.api_version:
            raise self._error(
                f"returned the apiVersion {response.api_version!r}, but the kubeconfig has "
                f"{self.settings.api_version!r}; update the plugin or the kubeconfig"
            )
        status = response.status or _Status()
        if bool(status.client_certificate_data) != bool(status.client_key_data):
            raise self._error("returned only one of clientCertificateData and clientKeyData")
        if not status.token and not status.client_certificate_data:
            raise self._error("returned neither a token nor a certificate; run it by hand to see why")
        token = (status.token or "").strip()
        if not token.isprintable():
            raise self._error("returned a token with a control character")
        return Credential(
            authorization=f"Bearer {token}" if token else None,
            cert_pem=status.client_certificate_data,
            key_pem=status.client_key_data,
            expires_at=status.expiration_timestamp and status.expiration_timestamp.astimezone(UTC),
        )

    def _error(self, problem: str) -> ConfigError:
        return ConfigError(f"the credential plugin {self.settings.command} {problem}")


def _cluster_information(cluster: Cluster) -> dict[str, Any]:
    authority = "".join((cluster.certificate_authority_data or "").split())
    if not authority and cluster.certificate_authority:
        try:
            authority = base64.b64encode(Path(cluster.certificate_authority).read_bytes()).decode()
        except OSError as error:
            raise ConfigError(f"cannot read {cluster.certificate_authority}: {error.strerror}") from error
    optional = {
        "tls-server-name": cluster.tls_server_name,
        "insecure-skip-tls-verify": cluster.insecure_skip_tls_verify,
        "certificate-authority-data": authority,
        "proxy-url": cluster.proxy_url,
        "disable-compression": cluster.disable_compression,
    }
    config = next((each.extension for each in cluster.extensions if each.name == _CLUSTER_EXTENSION), None)
    return {"server": cluster.server, **{key: value for key, value in optional.items() if value}, "config": config}
