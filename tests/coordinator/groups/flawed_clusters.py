"""Generated clusters in which each node has a random mix of flaws that keep `sql01` off it."""

import random
from dataclasses import dataclass, replace

from coordinator.events import RequestId
from coordinator.groups.ownership import FailOver
from coordinator.migration.attempts import MigrateVmPlan
from coordinator.migration.migrate_request import MigrateVm
from coordinator.requests import Declined
from coordinator.store.disk_rows import DiskRow, DiskState, Registrant, disk_key
from coordinator.store.group_rows import GroupRow, ResourceRow, group_key
from coordinator.store.rows import CLUSTER, vm_key
from coordinator.vms.create_request import CreateVm
from coordinator.vms.group_operations import MoveGroup, MoveGroupPlan, MoveType
from coordinator.vms.lifecycle import CreateVmPlan, StartVm, StartVmPlan
from protocol.disks import DiskRole, VolumeAccess
from protocol.messages.isos import IsoReport
from protocol.names import SavedState, Verify
from protocol.processors import PROCESSORS
from protocol.vm_settings.drives import Bus, DvdDrive, Slot
from tests.coordinator.builders import MIB, spec
from tests.coordinator.plan_harness import SQL, PlanHarness, incarnation_of
from tests.support.coordinator.vm_requirements import DISK, V1, reports

NODES = "abcde"
ISO = "/srv/setup.iso"
DVD = DvdDrive(Slot(Bus.IDE, 1, 0), ISO)
INTEL = PROCESSORS["Xeon 5500"]
AMD = PROCESSORS["Opteron 6200"]
ASKER = RequestId(1)

FLAW_CODES = {
    "paused": {"node-paused"},
    "down": {"node-down"},
    "disabled": {"migration-disabled"},
    "no owner": {"not-possible-owner"},
    "rival": {"affinity-conflict"},
    "no switch": {"no-switch"},
    "no iso": {"no-iso"},
    "amd": {"other-processor"},
    "no volume": {"volume-not-reached", "volume-offline"},
    "small": {"no-memory"},
}
"""Each flaw, and the error codes that may report it."""

REQUESTS = (
    "create",
    "create off",
    "start",
    "resume",
    "failover",
    "cold move",
    "quick move",
    "move off",
    "move saved",
    "migrate",
)
STARTS = ("start", "resume", "failover")
"""These cannot name a node. For them, a named node is made the only possible owner."""


@dataclass
class Outcome:
    node: str | None = None
    code: str | None = None
    """None for a failover, which has only a reason."""

    message: str = ""


class FlawedCluster:
    """The VM is on node a. A seed gives the same flaws for every request."""

    def __init__(self, seed, request):
        self.request = request
        self.harness = PlanHarness(NODES)
        self.state = self.harness.state
        rng = random.Random(seed)
        chance = rng.choice((0.05, 0.15, 0.3))
        self.flaws = {node: {f for f in FLAW_CODES if rng.random() < chance} for node in NODES}
        self.flaws["a"] -= {"no owner"}  # an empty list of possible owners would allow all nodes
        if request not in (*STARTS, "create", "create off"):
            self.flaws["a"] -= {"down", "disabled"}
        if request == "failover":
            self.flaws["a"] |= {"down"}
        self._add_volume()
        for node in NODES:
            self._set_up_node(node, other_vms=rng.randrange(3))
        self._add_vm(preferred=tuple(rng.sample(NODES, rng.choice((0, 0, 1, 2)))))
        down = [node for node in NODES if "down" in self.flaws[node]]
        self.harness.names = "".join(node for node in NODES if node not in down)
        for node in down:
            self.harness.die(node)
        self.harness.view(self.harness.names, number=2)

    def _add_volume(self):
        up = [node for node in NODES if "down" not in self.flaws[node]] or ["a"]
        registrants = tuple(Registrant(incarnation_of(node), 1) for node in up)
        row = DiskRow(DISK, 1, 1 << 30, DiskRole.CSV, DiskState.ONLINE, volume=V1, epoch=3)
        row = replace(
            row, owner=up[0], owner_incarnation=incarnation_of(up[0]), registrants=registrants
        )
        self.harness.put(disk_key(DISK), row.data())
        enforced = (("ClusterEnforcedAntiAffinity", 1),)
        self.harness.put(CLUSTER, replace(self.state.cache.cluster, properties=enforced).data())

    def _set_up_node(self, node, other_vms):
        harness = self.harness
        flaws = self.flaws[node]
        settings = (("migration_enabled", False),) if "disabled" in flaws else ()
        harness.node(node, paused="paused" in flaws, settings=settings)
        agent = harness.agent(node)
        agent.hello = replace(
            agent.hello,
            memory_bytes=(32 if "small" in flaws else 1024) * MIB,
            processor=AMD if "amd" in flaws else INTEL,
            switches=() if "no switch" in flaws else ("external",),
        )
        agent.isos = {ISO: IsoReport(ISO, 2048, "gone" if "no iso" in flaws else "")}
        reports(harness, node, VolumeAccess.DIRECT, is_read_only="no volume" in flaws)
        for number in range(other_vms):
            harness.vm(f"other-{node}{number}", owner=node, memory_bytes=MIB)
        if "rival" in flaws:
            rival = GroupRow(f"rival-{node}", (("AntiAffinityClassNames", ("sql",)),))
            harness.put(group_key(rival.name), rival.data())
            harness.vm(rival.name, owner=node, memory_bytes=MIB)

    def _add_vm(self, preferred):
        self.spec = replace(spec(), home=V1, switch="external", dvds=(DVD,))
        if self.request.startswith("create"):
            return
        is_saved = self.request in ("resume", "move saved")
        is_live = not is_saved and self.request not in ("start", "move off")
        row = self.harness.vm(on=is_live, live=is_live)
        vm_spec = replace(self.spec, processor=INTEL, saved=SavedState(1) if is_saved else None)
        self.harness.put(vm_key(SQL), replace(row, spec=vm_spec).data())
        settings = (("AntiAffinityClassNames", ("sql",)), ("PreferredOwners", preferred))
        self.harness.put(group_key(SQL), GroupRow(SQL, settings).data())
        self._allow(tuple(node for node in NODES if "no owner" not in self.flaws[node]))

    def _allow(self, owners):
        machine = ResourceRow((("PossibleOwners", owners),))
        group = replace(self.state.cache.group(SQL), machine=machine)
        self.harness.put(group_key(SQL), group.data())

    @property
    def targets(self):
        """The nodes that the request may name."""
        return NODES if self.request in (*STARTS, "create", "create off") else NODES[1:]

    def ask(self, node=None):
        """Return what the request's plan would do. The VM stays as it is."""
        if node is None or self.request not in STARTS:
            return self._outcome(node)
        if "no owner" in self.flaws[node]:
            return Outcome(code="not-possible-owner")
        group = self.state.cache.group(SQL)
        self._allow((node,))
        outcome = self._outcome(node)
        self.harness.put(group_key(SQL), group.data())
        return outcome

    def _plan(self, node):
        if self.request.startswith("create"):
            return CreateVmPlan(ASKER, CreateVm(SQL, self.spec, node, self.request == "create"))
        if self.request == "failover":
            return FailOver(SQL, incarnation_of("a"))
        if self.request in STARTS:
            return StartVmPlan(ASKER, StartVm(SQL))
        if self.request == "migrate":
            return MigrateVmPlan(None, MigrateVm(SQL, node, "", Verify.OFF))
        move_type = {"cold move": MoveType.TURN_OFF, "quick move": MoveType.QUICK}.get(self.request)
        return MoveGroupPlan(ASKER, MoveGroup(SQL, node, move_type))

    def _outcome(self, node):
        result = self._plan(node).prepare(self.state)
        refusal = result if isinstance(result, Declined) else result.answer
        if refusal is not None:
            return Outcome(code=refusal.code, message=refusal.message)
        rows = dict(result.puts)
        vm = rows[vm_key(SQL)]
        if self.request in STARTS and not vm["live"]:
            return Outcome(message=vm["waiting"])
        if self.request == "migrate":
            return Outcome(next(row["target"] for row in rows.values() if "target" in row))
        return Outcome(rows.get(group_key(SQL), {}).get("move_to") or vm["owner"])
