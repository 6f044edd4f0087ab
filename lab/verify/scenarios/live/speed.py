"""Shortens a script's timers for a live lab, by the factor of its `with speed` setting."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from coordinator.properties import PROPERTIES
from coordinator.store.group_properties import NONE
from lab.topology.topology import Topology
from lab.verify.scenarios.conditions import Comparison
from lab.verify.scenarios.expectations import Expectation
from protocol.windows.personalities import Personality

CLUSTER_TIMERS = (
    *("QuorumGraceTime", "ResiliencyDefaultPeriod", "QuarantineDuration"),
    *("AddEvictDelay", "ClusterGroupWaitDelay"),
)
TIMERS = (*CLUSTER_TIMERS, "ResiliencyPeriod", "IsAlivePollInterval")
OUTAGE_METRICS = ("failover", "gap")


def _shorten(values: Mapping[str, Any], speed: int) -> dict[str, Any]:
    return {
        name: math.ceil(value / speed) if name in TIMERS and value != NONE else value
        for name, value in values.items()
    }


def faster_topology(topology: Topology, speed: int) -> Topology:
    """Return the topology with shorter heartbeats and timers."""
    if speed == 1:
        return topology
    known = (PROPERTIES[name] for name in CLUSTER_TIMERS)
    of_release = Personality(topology.personality).defaults(strict=topology.strict)
    defaults = {
        setting.name: of_release.get(setting.name, setting.default)
        for setting in known
        if not setting.feature or topology.supports(setting.feature)
    }
    vms = {
        name: vm.model_copy(
            update={"group": _shorten(vm.group, speed), "resource": _shorten(vm.resource, speed)}
        )
        for name, vm in topology.vms.items()
    }
    timing = topology.timing.model_copy(update={"delay": topology.timing.delay / speed})
    properties = _shorten({**defaults, **topology.properties}, speed)
    return topology.model_copy(update={"timing": timing, "properties": properties, "vms": vms})


def faster_command(tokens: Sequence[str], speed: int) -> list[str]:
    """Return the command with a shorter value, if it sets a timer."""
    name, _, value = tokens[-1].partition("=")
    if tokens[0] != "set" or not value.isdecimal():
        return list(tokens)
    return [*tokens[:-1], f"{name}={_shorten({name: int(value)}, speed)[name]}"]


def faster_expectation(expectation: Expectation, speed: int) -> Expectation:
    """Return the expectation with a shorter bound, if it is about an outage."""
    condition = expectation.condition
    if speed == 1 or not (isinstance(condition, Comparison) and condition.metric in OUTAGE_METRICS):
        return expectation
    shorter = replace(condition, bound=condition.bound / speed)
    return replace(expectation, text=f"{expectation.text} / {speed}", condition=shorter)
