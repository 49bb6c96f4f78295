"""Loads the configuration that kubectl would use with the same flags (CLI-1, CLI-1a)."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from controller_runtime.transport import ClientConfig, Overrides, load_config


async def find_cluster(
    kubeconfig: Path | None, context: str | None, overrides: Mapping[str, Any] | None = None, *, prompts: bool = True
) -> ClientConfig:
    """Return the configuration. If `prompts` is false, a credential plugin cannot prompt on the terminal.

    Raises:
        ConfigError: the configuration is missing or invalid.
    """
    flags = Overrides(**(overrides or {}))
    return await load_config(kubeconfig, context, overrides=flags, command=True, attended=prompts)
