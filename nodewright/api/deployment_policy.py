"""The kind DeploymentPolicy: compartments, budgets and strategies, with their defaults (CON-4b, ROL-9).

Parsing checks only the types; `validation` has the other rules.
"""

from collections.abc import Mapping
from enum import StrEnum
from typing import Any

import msgspec
from pydantic import ConfigDict, Field

from nodewright.api.nodewright import Metadata
from nodewright.api.selectors import LabelSelector
from nodewright.api.shape import Fault, Model, parse


class StrategyKind(StrEnum):
    """How the batch size changes (ROL-8). The members are ordered from the slowest growth to the fastest (ROL-6)."""

    FIXED = "fixed"
    LINEAR = "linear"
    EXPONENTIAL = "exponential"


class Budget(Model):
    """How many of a compartment's nodes may be in progress at a time. Set either `percent` or `count` (ROL-7)."""

    model_config = ConfigDict(json_schema_extra={"oneOf": [{"required": ["percent"]}, {"required": ["count"]}]})

    percent: int | None = Field(
        default=None,
        json_schema_extra={"minimum": 1, "maximum": 100},
        description="Percentage of the compartment's nodes. It is rounded down, but allows at least one node.",
    )
    count: int | None = Field(default=None, json_schema_extra={"minimum": 1}, description="Number of nodes.")


class FixedStrategy(Model):
    """Batches of a constant size. The other strategies inherit this class's fields."""

    initial_batch: int = Field(default=1, json_schema_extra={"minimum": 1}, description="Size of the first batch.")
    batch_threshold: int = Field(
        default=100,
        json_schema_extra={"minimum": 1, "maximum": 100},
        description="Percentage of a batch's nodes that must succeed for the batch to succeed.",
    )
    failure_threshold: int | None = Field(
        default=None,
        json_schema_extra={"minimum": 1},
        description="Number of consecutive failed batches that stops the compartment. If unset, there is no limit.",
    )
    safety_limit: int = Field(
        default=50,
        json_schema_extra={"minimum": 1, "maximum": 100},
        description="Once the compartment's progress reaches this percentage, failures no longer stop the compartment "
        "or shrink its batches.",
    )


class LinearStrategy(FixedStrategy):
    """Batches grow and shrink by a number of nodes."""

    delta: int = Field(
        default=1,
        json_schema_extra={"minimum": 1},
        description="The batch size grows by this number after a successful batch, and shrinks by it after a failure.",
    )


class ExponentialStrategy(FixedStrategy):
    """Batches grow and shrink by a factor."""

    growth_factor: int = Field(
        default=2,
        json_schema_extra={"minimum": 2},
        description="The batch size is multiplied by this after a successful batch, and divided by it after a failure.",
    )


class Strategy(Model):
    """How the batch size changes. Set exactly one of `fixed`, `linear` and `exponential` (ADM-21)."""

    model_config = ConfigDict(
        json_schema_extra={"oneOf": [{"required": ["fixed"]}, {"required": ["linear"]}, {"required": ["exponential"]}]}
    )

    fixed: FixedStrategy | None = Field(default=None, description="Batches of a constant size.")
    linear: LinearStrategy | None = Field(default=None, description="Batches that grow by a number of nodes.")
    exponential: ExponentialStrategy | None = Field(default=None, description="Batches that grow by a factor.")

    @property
    def kind(self) -> StrategyKind | None:
        """The kind of strategy that is set, or None.

        If an invalid policy sets several, the slowest-growing one wins.
        """
        for kind, parameters in zip(StrategyKind, (self.fixed, self.linear, self.exponential), strict=True):
            if parameters is not None:
                return kind
        return None

    @property
    def parameters(self) -> FixedStrategy | LinearStrategy | ExponentialStrategy | None:
        """The settings of the strategy that is set, or None."""
        return self.fixed or self.linear or self.exponential


class PolicyDefault(Model):
    """Budget and strategy of the nodes that no compartment's selector matches."""

    budget: Budget = Field(
        default_factory=Budget,
        description="How many of these nodes may be in progress at a time.",
        json_schema_extra={"required": True},
    )
    strategy: Strategy | None = Field(
        default=None, description="How the batch size changes. If unset, the budget is the batch size."
    )


class Compartment(PolicyDefault):
    """A group of nodes with its own budget and strategy."""

    name: str = Field(
        default="",
        description="Name of the compartment. Must be unique in the policy.",
        json_schema_extra={"required": True, "minLength": 1},
    )
    selector: LabelSelector = Field(default_factory=LabelSelector, description="Selects the compartment's nodes.")


class DeploymentPolicySpec(Model):
    """The compartments of a rollout, with their budgets and strategies."""

    default: PolicyDefault | None = Field(
        default=None,
        description="Budget and strategy for nodes that no compartment selects. If unset, those nodes start together.",
    )
    compartments: tuple[Compartment, ...] = Field(
        default=(),
        description="Groups of nodes. A node that matches several compartments joins the one with the safest strategy. "
        "From safest to least safe, the order is fixed, linear, exponential, none. In a tie, the smaller budget wins.",
    )
    reset_batch_state_on_completion: bool = Field(
        default=True,
        description="Restart from the first batch when a rollout completes or the packages change.",
    )


class DeploymentPolicy(Model):
    """A DeploymentPolicy."""

    api_version: str = ""
    kind: str = ""
    metadata: Metadata = Field(default_factory=Metadata)
    spec: DeploymentPolicySpec = Field(default_factory=DeploymentPolicySpec)


def parse_policy(raw: bytes | str | Mapping[str, Any]) -> DeploymentPolicy | list[Fault]:
    """Parse a DeploymentPolicy, or return all its type errors. Never raises."""
    return parse(DeploymentPolicy, raw, path="")


def parse_policy_spec(raw: bytes | str | Mapping[str, Any] | msgspec.Raw) -> DeploymentPolicySpec | list[Fault]:
    """Parse a DeploymentPolicy's spec, or return all its type errors. Never raises."""
    return parse(DeploymentPolicySpec, raw, path="spec")
