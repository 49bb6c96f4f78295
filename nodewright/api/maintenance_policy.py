"""The kind MaintenancePolicy: how many nodes may be disrupted (BUD), and when (WIN).

Parsing checks only the types; `maintenance_validation` has the other rules.
"""

from enum import StrEnum
from typing import Final

from pydantic import ConfigDict, Field

from nodewright.api.durations import Duration
from nodewright.api.nodewright import Metadata
from nodewright.api.other_controllers import OtherControllers
from nodewright.api.selectors import LabelSelector
from nodewright.api.shape import Model
from nodewright.api.status import Condition

TIME_OF_DAY_PATTERN: Final = "^([01][0-9]|2[0-3]):[0-5][0-9]$"
WEEKS_OF_MONTH: Final = (1, 2, 3, 4, 5, -1)


class MaxUnavailable(Model):
    """How many of the selected nodes may be unavailable. Set either `percent` or `count`."""

    model_config = ConfigDict(
        json_schema_extra={
            "x-kubernetes-validations": [
                {"rule": "has(self.percent) != has(self.count)", "message": "needs exactly one of percent and count"}
            ]
        }
    )

    percent: int | None = Field(
        default=None,
        json_schema_extra={"minimum": 1, "maximum": 100},
        description="Percentage of the selected nodes. It is rounded down, but allows at least one node.",
    )
    count: int | None = Field(
        default=None,
        json_schema_extra={"minimum": 0},
        description="Number of nodes. With 0, no available node may be disrupted.",
    )


class Topology(Model):
    """Groups the nodes into domains, such as racks or zones."""

    key: str = Field(
        default="",
        description="Label key. Nodes with the same value form a domain. A node without the label is its own domain.",
        json_schema_extra={"required": True, "minLength": 1},
    )
    max_domains: int = Field(
        default=1, json_schema_extra={"minimum": 1}, description="How many domains may be in progress at a time."
    )
    together: bool = Field(default=False, description="Start all nodes of a domain in one batch.")


class Day(StrEnum):
    """Days of the week, in the order of `date.weekday`."""

    MON = "Mon"
    TUE = "Tue"
    WED = "Wed"
    THU = "Thu"
    FRI = "Fri"
    SAT = "Sat"
    SUN = "Sun"


class Window(Model):
    """A weekly or monthly period in which disruptive work may start."""

    days: tuple[Day, ...] = Field(default=(), description="Days on which the window opens. Defaults to every day.")
    start: str = Field(
        default="",
        description="Local time at which the window opens, as HH:MM.",
        json_schema_extra={"required": True, "pattern": TIME_OF_DAY_PATTERN},
    )
    duration: Duration = Field(
        default="",
        description="How long the window stays open, from 1m to 168h. Daylight saving time does not change the length.",
        json_schema_extra={"required": True},
    )
    weeks: tuple[int, ...] = Field(
        default=(),
        description="Occurrences of each day in the month: 1 to 5, or -1 for the last. Defaults to every week.",
        json_schema_extra={"items": {"type": "integer", "enum": [*WEEKS_OF_MONTH]}},
    )


class Freeze(Model):
    """A period in which no work starts."""

    name: str = Field(
        default="",
        description="Name of the freeze, shown in conditions.",
        json_schema_extra={"required": True, "minLength": 1},
    )
    from_: str = Field(
        default="",
        alias="from",
        description="When the freeze begins, in RFC 3339 format.",
        json_schema_extra={"required": True, "format": "date-time"},
    )
    until: str | None = Field(
        default=None,
        description="When the freeze ends, in RFC 3339 format. If unset, it lasts until it is removed.",
        json_schema_extra={"format": "date-time"},
    )


class MaintenancePolicySpec(Model):
    """Limits on disruptive work that apply to every NodeWright on the selected nodes."""

    node_selector: LabelSelector = Field(
        default_factory=LabelSelector,
        description="Selects the nodes that the policy applies to. Defaults to all nodes.",
    )
    max_unavailable: MaxUnavailable | None = Field(
        default=None, description="How many nodes may be unavailable, for any reason. No limit if unset."
    )
    topology: Topology | None = Field(
        default=None, description="Limits how many domains, such as racks or zones, are in progress at a time."
    )
    time_zone: str = Field(
        default="UTC", description="IANA time zone of the windows.", json_schema_extra={"default": "UTC"}
    )
    windows: tuple[Window, ...] = Field(
        default=(), description="When disruptive work may start. If unset, it may start at any time."
    )
    min_remaining: Duration | None = Field(
        default=None, description="Work starts on a node only if no window ends and no freeze begins within this time."
    )
    freezes: tuple[Freeze, ...] = Field(default=(), description="Periods in which no work starts, disruptive or not.")
    other_controllers: OtherControllers | None = Field(
        default=None, description="How rollouts share the nodes with autoscalers, health agents and other operators."
    )


class MaintenancePolicyStatus(Model):
    """The status of a MaintenancePolicy (BUD-14). The operator only reports it and bases no decision on it."""

    observed_generation: int = Field(default=0, description="Generation of the spec that this status describes.")
    matched_nodes: int = Field(default=0, description="Number of nodes that the policy selects, excluding new nodes.")
    unavailable_nodes: int = Field(
        default=0,
        description="Number of matched nodes that a rollout is disrupting, or that are cordoned, held or not Ready.",
    )
    room: int | None = Field(
        default=None, description="How many more nodes may become unavailable. Absent if maxUnavailable is unset."
    )
    open_domains: tuple[str, ...] = Field(default=(), description="Domains in which a rollout is disrupting a node.")
    open: bool = Field(default=False, description="Whether windows and freezes allow work now.")
    next_change: str | None = Field(
        default=None, description="When `open` changes next, in RFC 3339 format. Absent if no change is scheduled."
    )
    conditions: tuple[Condition, ...] = Field(
        default=(),
        description="The policy's conditions.",
        json_schema_extra={"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"]},
    )


class MaintenancePolicy(Model):
    """A MaintenancePolicy."""

    api_version: str = ""
    kind: str = ""
    metadata: Metadata = Field(default_factory=Metadata)
    spec: MaintenancePolicySpec = Field(default_factory=MaintenancePolicySpec)
