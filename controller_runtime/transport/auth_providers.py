"""Gets credentials from the `auth-provider` of a kubeconfig user.

Two providers are supported: `oidc`, and `gcp`, which kubectl itself no longer supports. The kubernetes-asyncio library
handles `gcp`. This module implements `oidc` itself, because that library does not verify the issuer's certificate.
"""

import base64
import contextlib
import json
import logging
import shutil
import ssl
import tempfile
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote_plus, urlencode

import aiohttp
import yaml

from controller_runtime.transport.config import EXPIRY_LEEWAY_SECONDS, Credential, make_tls_context
from controller_runtime.transport.errors import ConfigError
from controller_runtime.transport.kubeconfig_files import AuthProvider, merge_files, parse
from controller_runtime.transport.proxies import SOCKS_ERRORS, is_socks, proxy_of_environment
from controller_runtime.transport.sessions import open_session

_logger = logging.getLogger(__name__)

_ISSUER_TIMEOUT: Final = aiohttp.ClientTimeout(total=30.0)


async def provider_credential(path: Path, user: str) -> Credential:
    """Return the credential of a kubeconfig user. Reread the file first, because kubectl may have renewed the tokens.

    Raises:
        ConfigError: the provider is unknown, or it has no valid token and cannot get one.
    """
    entry = merge_files([path]).users.get(user)
    provider = entry.auth_provider if entry is not None and entry.auth_provider is not None else AuthProvider()
    if provider.name == "oidc":
        return await _oidc(provider.config, path, user)
    if provider.name == "gcp":
        return await _gcp(provider.config)
    raise ConfigError(
        f"user {user!r} in {path} has the auth-provider {provider.name!r}, which is not supported; "
        "use a credential plugin (`exec`)"
    )


async def _gcp(config: Mapping[str, str]) -> Credential:
    # Imported on demand: the library loads a model of every kind, which takes time and memory.
    from kubernetes_asyncio.client import Configuration
    from kubernetes_asyncio.config import load_kube_config_from_dict

    document = {
        "current-context": "gcp",
        "contexts": [{"name": "gcp", "context": {"cluster": "gcp", "user": "gcp"}}],
        "clusters": [{"name": "gcp", "cluster": {"server": "unused"}}],
        "users": [{"name": "gcp", "user": {"auth-provider": {"name": "gcp", "config": dict(config)}}}],
    }
    configuration: Any = Configuration()
    try:
        await load_kube_config_from_dict(document, client_configuration=configuration)
    except Exception as error:
        raise ConfigError("the auth-provider gcp returned no token; use gke-gcloud-auth-plugin instead") from error
    return Credential(authorization=configuration.api_key["BearerToken"])


async def _oidc(config: Mapping[str, str], path: Path, user: str) -> Credential:
    token = config.get("id-token", "")
    expiry = _expiry(token)
    # Without a refresh token, the ID token is used until its last second.
    margin = timedelta(seconds=EXPIRY_LEEWAY_SECONDS if config.get("refresh-token") else 0)
    if not token or (expiry is not None and expiry - margin <= datetime.now(UTC)):
        try:
            renewed = await _refreshed(config)
        except ConfigError as error:
            raise ConfigError(
                f"the OIDC token of user {user!r} in {path} has expired and cannot be renewed: {error}"
            ) from error
        _store(renewed, path, user)
        token = renewed["id-token"]
    return Credential(authorization=f"Bearer {token}", expires_at=_expiry(token))


def _expiry(token: str) -> datetime | None:
    try:
        claims = json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))
        return datetime.fromtimestamp(claims["exp"], UTC)
    except (LookupError, ValueError, TypeError, OverflowError, OSError):
        return None


async def _refreshed(config: Mapping[str, str]) -> dict[str, str]:
    """Exchange the refresh token for new tokens at the OIDC issuer.

    Return a dict with the kubeconfig fields `id-token` and `refresh-token`.
    """
    missing = [name for name in ("refresh-token", "idp-issuer-url", "client-id") if not config.get(name)]
    if missing:
        raise ConfigError(f"the auth-provider config has no {missing[0]}; sign in again")
    issuer = config["idp-issuer-url"].rstrip("/")
    form = {"grant_type": "refresh_token", "refresh_token": config["refresh-token"]}
    client, secret = config["client-id"], config.get("client-secret", "")
    try:
        tls = make_tls_context(_issuer_authority(config), None, insecure=False)
        endpoint = (await _ask(f"{issuer}/.well-known/openid-configuration", tls))["token_endpoint"]
        try:  # an issuer takes the client's credentials in a header or in the form
            basic = base64.b64encode(f"{quote_plus(client)}:{quote_plus(secret)}".encode()).decode()
            tokens = await _ask(endpoint, tls, form, {"Authorization": f"Basic {basic}"})
        except aiohttp.ClientResponseError:
            tokens = await _ask(
                endpoint, tls, form | {"client_id": client} | ({"client_secret": secret} if secret else {})
            )
        refresh_token = tokens.get("refresh_token") or config["refresh-token"]
        return {"id-token": str(tokens["id_token"]), "refresh-token": str(refresh_token)}
    except aiohttp.ClientResponseError as error:
        raise ConfigError(f"{issuer} rejected the refresh with status {error.status}; sign in again") from None
    except (aiohttp.ClientError, OSError, *SOCKS_ERRORS) as error:
        raise ConfigError(f"{issuer} cannot be reached: {error or type(error).__name__}") from error
    except (ValueError, LookupError, TypeError, AttributeError):
        raise ConfigError(f"{issuer} returned no ID token; sign in again") from None


def _issuer_authority(config: Mapping[str, str]) -> str | None:
    if data := config.get("idp-certificate-authority-data"):
        return base64.b64decode(data).decode(errors="replace")
    file = config.get("idp-certificate-authority")
    return Path(file).read_text(encoding="utf-8", errors="replace") if file else None


async def _ask(
    url: str, tls: ssl.SSLContext, form: Mapping[str, str] | None = None, headers: Mapping[str, str] | None = None
) -> Any:
    proxy = proxy_of_environment(url)
    async with open_session(user_agent="controller-runtime", limit=1, read_bufsize=2**16, proxy=proxy) as session:
        response = await session.request(
            "POST" if form else "GET",
            url,
            data=urlencode(form) if form else None,
            headers={"Content-Type": "application/x-www-form-urlencoded", **(headers or {})},
            ssl=tls,
            proxy=None if is_socks(proxy) else proxy,
            timeout=_ISSUER_TIMEOUT,
            raise_for_status=True,
        )
        return json.loads(await response.read())


def _store(tokens: Mapping[str, str], path: Path, user: str) -> None:
    """Save the renewed tokens in the kubeconfig, while holding kubectl's lock file.

    The new tokens must be saved because many issuers accept each refresh token only once.
    """
    lock, real = path.with_name(f"{path.name}.lock"), path.resolve()
    try:
        with contextlib.ExitStack() as cleanup:
            lock.touch(exist_ok=False)
            cleanup.callback(lock.unlink, missing_ok=True)
            document = parse(real.read_bytes())
            entry = next(each for each in document["users"] if str(each.get("name")) == user)
            entry["user"]["auth-provider"]["config"].update(tokens)
            with tempfile.NamedTemporaryFile("w", dir=real.parent, encoding="utf-8", delete=False) as new:
                cleanup.callback(Path(new.name).unlink, missing_ok=True)
                yaml.safe_dump(document, new, sort_keys=False)
            shutil.copymode(real, new.name)
            Path(new.name).replace(real)
    except (OSError, yaml.YAMLError, LookupError, TypeError, StopIteration) as error:
        _logger.warning(
            "the renewed OIDC tokens were not saved in %s: %s", path, getattr(error, "strerror", "the file has changed")
        )
