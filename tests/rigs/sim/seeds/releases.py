"""Seeds for all Windows releases: their personality, and operators who use its features.

Timers are so short that isolated nodes sometimes return in time and sometimes do not, and that a
quarantine ends within the time allowed for the recovery.
"""

from collections.abc import Iterator
from dataclasses import replace
from random import Random

from coordinator import properties
from coordinator.groups.rules.plans import DeleteRule, SetRule
from coordinator.membership.installations import SetInstallation
from coordinator.membership.stopping import ShutDownNode, StartNode
from coordinator.membership.upgrades import UpdateFunctionalLevel
from coordinator.properties import SetProperties
from coordinator.requests import Request
from coordinator.resources.control import SetResource
from coordinator.store.group_rows import MACHINE, default_name
from coordinator.store.rule_rows import AffinityRule, GroupSet, Rule, RuleType
from coordinator.vms.group_operations import SetGroup
from lab.verify.simulation.cluster import SimCluster, SimConfig
from protocol.names import NodeName, VmName
from protocol.windows.personalities import Feature, Personality
from tests.rigs.sim.faults.catalog import NODE_FAULTS, Fault

FIRST_SEED = 2000
"""Earlier seeds keep the personalities that they had when tests and documents named them."""

CLUSTER_CHOICES = {
    "ResiliencyDefaultPeriod": (0, 6, 15, 15, 30, 30),
    "ResiliencyLevel": (1, 2, 2, 2),
    "QuarantineThreshold": (1, 2, 3),
    "QuarantineDuration": (10, 40),
    "ClusterEnforcedAntiAffinity": (0, 1),
}
GROUP_CHOICES = {
    "ResiliencyPeriod": (0, 5, 30),
    "Priority": (1000, 2000, 3000),
    "AntiAffinityClassNames": (("apart",), ()),
}
RULES: dict[str, type[Rule]] = {"rule": AffinityRule, "first": GroupSet, "second": GroupSet}
MIXED_PROBABILITY = 0.4
REQUEST_INTERVAL_S = (2.0, 8.0)
DROPOUT_FAULTS = ("isolate", "isolate", "pause", "pause-agent", "drop-inbound")
DROPOUT_PROBABILITY = 0.2
DROPOUT_S = (8.0, 25.0)
"""Few other faults remove a node from the view and leave its guests alive."""


def with_release(seed: int, config: SimConfig) -> SimConfig:
    """Return `config` with the seed's personality, and perhaps nodes of the next release."""
    if seed < FIRST_SEED:
        return config
    random = Random(f"{seed}/release")
    personality = random.choice(list(Personality))
    timing = replace(config.timing, grace_s=random.choice([0.0, config.timing.grace_s]))
    config = replace(config, personality=personality, timing=timing)
    if personality.successor is None or random.random() >= MIXED_PROBABILITY:
        return config
    choices = [personality, *[personality.successor] * 2]
    releases = random.choices(choices, k=len(config.nodes) + len(config.spares))
    return replace(config, releases=tuple(releases))


def functional_level(cluster: SimCluster) -> Personality:
    return Personality((cluster.store.get("cluster").value or {})["personality"])


class FeatureOperators:
    """Shortens the personality's timers, and keeps using its features. Refusals are ignored.

    After `stop` they remove what may keep a VM off or a node out.
    """

    def __init__(self, cluster: SimCluster, seed: int) -> None:
        self._cluster = cluster
        self._random = cluster.world.stream("features")
        self._is_active = seed >= FIRST_SEED
        self._dropout: Fault | None = None
        self._settings = {name: self._random.choice(of) for name, of in CLUSTER_CHOICES.items()}

    def start(self) -> None:
        if self._is_active:
            self._maintain()
            self._schedule_next()

    def stop(self) -> None:
        self._is_active = False
        self._settings["ClusterEnforcedAntiAffinity"] = 0
        self._end_dropout()

    def problems(self) -> list[str]:
        rows = (row.value or {} for row in self._cluster.store.range("node/"))
        return [f"{row['name']} is quarantined" for row in rows if "quarantined_until" in row]

    def _submit(self, request: Request) -> None:
        self._cluster.log_verbose(f"operators: {request}")
        self._cluster.submit(request)

    def _maintain(self) -> None:
        """Repeat the requests that have not taken effect, as any of them may be lost."""
        for request in self._due_requests():
            self._submit(request)
        self._cluster.world.after(1.0, self._maintain)

    def _due_requests(self) -> Iterator[Request]:
        store, level = self._cluster.store, functional_level(self._cluster)
        stored = (store.get("cluster").value or {})["properties"]
        for name, value in self._settings.items():
            if stored.get(name) != value and not properties.PROPERTIES[name].missing_in(level):
                yield SetProperties(((name, value),))
        if level is not self._cluster.config.personality:
            for node in self._cluster.unjoined_nodes():
                yield SetInstallation(node, personality=level)
        if self._is_active:
            return
        for name, kind in RULES.items():
            if store.get(kind.key_of(name)).value is not None:
                yield DeleteRule(kind, name)
        for row in store.range("node/"):
            if row.value is not None and row.value["stopped"]:
                yield StartNode(row.value["name"])
        for row in store.range("group/"):
            if "apart" in (row.value or {})["settings"].get("AntiAffinityClassNames", ()):
                yield SetGroup(VmName(row.key.partition("/")[2]), (("AntiAffinityClassNames", ()),))

    def _schedule_next(self) -> None:
        self._cluster.world.after(self._random.uniform(*REQUEST_INTERVAL_S), self._submit_next)

    def _submit_next(self) -> None:
        if not self._is_active:
            return
        random, cluster = self._random, self._cluster
        node = random.choice(sorted(cluster.machines))
        if vms := sorted(map(VmName, cluster.checker.vms)):
            for request in random.choice(self._choices(node, *random.choices(vms, k=2))):
                self._submit(request)
        isolates = functional_level(cluster).supports(Feature.COMPUTE_RESILIENCY)
        if isolates and self._dropout is None and random.random() < DROPOUT_PROBABILITY:
            self._drop_out(random.choice(sorted(cluster.machines)))
        self._schedule_next()

    def _choices(self, node: NodeName, vm: VmName, other: VmName) -> list[list[Request]]:
        random, name = self._random, self._random.choice(sorted(GROUP_CHOICES))
        setting = name, random.choice(GROUP_CHOICES[name])
        rule_type = ("type", random.choice([RuleType.SAME_NODE, RuleType.DIFFERENT_NODE]))
        first = SetRule(GroupSet, "first", True, (("startup_delay", 3),), (vm,))
        second = SetRule(GroupSet, "second", True, add_groups=(other,), add_providers=("first",))
        successor = self._cluster.config.personality.successor
        return [
            [SetGroup(vm, (setting,)), SetGroup(other, (setting,))],
            [SetResource(default_name(vm, MACHINE), (("DefaultMoveType", random.choice([1, 4])),))],
            [StartNode(node, clears_quarantine=True)],
            [StartNode(machine) for machine in sorted(self._cluster.machines)],
            [ShutDownNode(node)],
            [SetRule(AffinityRule, "rule", True, (rule_type,), (vm, other))],
            [first, second],
            [DeleteRule(kind, rule) for rule, kind in reversed(RULES.items())],
            [SetInstallation(node, personality=successor), UpdateFunctionalLevel()],
        ]

    def _drop_out(self, node: NodeName) -> None:
        name, duration_s = self._random.choice(DROPOUT_FAULTS), self._random.uniform(*DROPOUT_S)
        if (fault := NODE_FAULTS[name](self._cluster, node)).inject():
            self._dropout = fault
            self._cluster.log(f"# {name} ({node}) for {duration_s:.2f} s")
            self._cluster.world.after(duration_s, self._end_dropout)

    def _end_dropout(self) -> None:
        fault, self._dropout = self._dropout, None
        if fault is not None:
            fault.heal()
