"""Shared-storage faults: of paths, the SAN, registration keys and volume owners."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.cuts import isolate
from lab.verify.simulation.storage.san import PORTALS, SimSan
from protocol.names import NodeName
from protocol.scsi.commands import PersistentReserveOut
from protocol.scsi.persistent import Kind, OutAction, OutParameters
from protocol.scsi.sense import SenseKey
from san.results import CommandResult
from tests.rigs.sim.faults.catalog import Fault, FaultyNetwork, KillCoordinator, PauseCoordinator
from tests.rigs.sim.faults.nodes import Freeze, KillAgent, KillFrozen


def _san(cluster: SimCluster) -> SimSan:
    assert cluster.san is not None
    return cluster.san


def pick_volume_owner(cluster: SimCluster, node: NodeName) -> NodeName:
    """Return one of the disk owners, picked by the position of `node`, or `node` if there is
    none.
    """
    rows = cluster.storage_checks.disks
    owners = sorted({row["owner"] for row in rows.values() if row["owner"]})
    at = sorted(cluster.machines).index(node)
    return NodeName(owners[at % len(owners)]) if owners else node


def _pick_portal(cluster: SimCluster) -> int:
    return _san(cluster).random.randrange(PORTALS)


@dataclass(slots=True)
class LosePath:
    """Reset the node's connections to these portals of the SAN, and refuse new ones."""

    cluster: SimCluster
    node: NodeName
    portals: Sequence[int] = range(PORTALS)
    before: int = 0

    def inject(self) -> bool:
        self.before = self._noticed()
        for portal in self.portals:
            _san(self.cluster).cut((self.node, portal))
        return True

    def heal(self) -> None:
        for portal in self.portals:
            _san(self.cluster).heal((self.node, portal))

    def took_effect(self) -> bool:
        return self._noticed() > self.before

    def _noticed(self) -> int:
        return sum(_san(self.cluster).path_losses[self.node, portal] for portal in self.portals)


@dataclass(slots=True)
class StallPath:
    """Hold back all traffic between the node and one portal, without a reset.

    A write that the node has long given up arrives when the fault heals.
    """

    cluster: SimCluster
    node: NodeName
    portal: int
    before: int = 0

    def inject(self) -> bool:
        self.before = _san(self.cluster).path_losses[self.node, self.portal]
        return _san(self.cluster).stall((self.node, self.portal))

    def heal(self) -> None:
        _san(self.cluster).resume((self.node, self.portal))

    def took_effect(self) -> bool:
        return _san(self.cluster).path_losses[self.node, self.portal] > self.before


@dataclass(slots=True)
class PauseSan:
    """SIGSTOP the SAN. Commands are delayed, and no data is lost."""

    cluster: SimCluster
    before: int = 0

    def inject(self) -> bool:
        san = _san(self.cluster)
        if san.is_frozen or not san.is_running:
            return False
        self.before = san.lost
        san.freeze()
        return True

    def heal(self) -> None:
        if _san(self.cluster).is_frozen:
            _san(self.cluster).thaw()

    def took_effect(self) -> bool:
        return _san(self.cluster).lost > self.before


@dataclass(slots=True)
class CrashSan:
    """SIGKILL the SAN: writes that are not on stable storage can be lost or torn.

    Healing restarts it.
    """

    cluster: SimCluster
    crashed: bool = False

    def inject(self) -> bool:
        if not _san(self.cluster).is_running:
            return False
        self.crashed = True
        _san(self.cluster).crash()
        return True

    def heal(self) -> None:
        _san(self.cluster).restart()

    def took_effect(self) -> bool:
        return self.crashed


@dataclass(slots=True)
class SlowDisk:
    """Make each operation on the medium take up to 0.6 s."""

    cluster: SimCluster
    before: int = 0

    def inject(self) -> bool:
        self.before = _san(self.cluster).slowed
        _san(self.cluster).is_slow = True
        return True

    def heal(self) -> None:
        _san(self.cluster).is_slow = False

    def took_effect(self) -> bool:
        return _san(self.cluster).slowed > self.before


@dataclass(slots=True)
class PreemptKey:
    """Preempt the node's key on a disk. There is nothing to heal: the node registers a new key."""

    cluster: SimCluster
    node: NodeName
    incarnation: str = ""

    def inject(self) -> bool:
        agent = self.cluster.machines[self.node].agent
        if agent is None or agent.disks is None:
            return False
        san = _san(self.cluster)
        disk, own = min(agent.disks.paths), agent.disks.initiator.nexuses
        keys = san.units.units[san.lun_of[disk]].reservations.keys
        victim = int.from_bytes(agent.disks.paths[disk].key, "big")
        others = (san.session_of(nexus) for nexus in sorted(keys, key=repr) if nexus not in own)
        preemptor = next(filter(None, others), None)
        if victim not in keys.values() or preemptor is None or san.is_frozen:
            return False
        self.incarnation = agent.incarnation
        command = PersistentReserveOut(OutAction.PREEMPT_AND_ABORT, Kind.WRITE_REGISTRANTS)
        data = OutParameters(keys[preemptor.nexus], victim).write()

        def send(answer: CommandResult | None = None) -> None:
            if answer is None or (answer.sense and answer.sense.key is SenseKey.UNIT_ATTENTION):
                san.send(preemptor, disk, command, data, send)

        send()
        return True

    def heal(self) -> None:
        pass

    def took_effect(self) -> bool:
        return bool(self.incarnation)


@dataclass(slots=True)
class FreezeInWrite:
    """Freeze the whole machine after it has issued a write and before the write is sent to the
    SAN.
    """

    cluster: SimCluster
    node: NodeName
    freeze: Freeze | None = None
    is_over: bool = False

    def inject(self) -> bool:
        agent = self.cluster.machines[self.node].agent
        if agent is None or agent.frozen or agent.disks is None:
            return False
        initiator = agent.disks.initiator

        def on_write() -> None:
            initiator.on_write = lambda: None
            self.cluster.world.after(0.0, self._freeze)

        initiator.on_write = on_write
        return True

    def _freeze(self) -> None:
        freeze = Freeze(self.cluster, self.node, with_workers=True)
        if not self.is_over and freeze.inject():
            self.freeze = freeze

    def heal(self) -> None:
        self.is_over = True
        if self.freeze is not None:
            self.freeze.heal()

    def took_effect(self) -> bool:
        return self.freeze is not None and self.freeze.took_effect()


STORAGE_FAULTS: dict[str, Callable[[SimCluster, NodeName], Fault]] = {
    "cut-san": LosePath,
    "cut-san-of-owner": lambda c, node: LosePath(c, pick_volume_owner(c, node)),
    "cut-san-path": lambda c, node: LosePath(c, node, [_pick_portal(c)]),
    "stall-san-path": lambda c, node: StallPath(c, node, _pick_portal(c)),
    "pause-san": lambda cluster, _: PauseSan(cluster),
    "kill-san": lambda cluster, _: CrashSan(cluster),
    "slow-san": lambda cluster, _: SlowDisk(cluster),
    "preempt-key": PreemptKey,
    "kill-owner": lambda c, node: KillAgent(c, pick_volume_owner(c, node)),
    "pause-owner": lambda c, node: Freeze(c, pick_volume_owner(c, node), with_workers=True),
    "pause-in-write": FreezeInWrite,
    "pause-owner-in-write": lambda c, node: FreezeInWrite(c, pick_volume_owner(c, node)),
    "kill": KillAgent,
    "pause-agent": lambda cluster, node: Freeze(cluster, node, with_workers=False),
    "kill-paused-node": lambda cluster, node: KillFrozen(cluster, node, with_workers=True),
    "isolate": isolate,
    "isolate-owner": lambda c, node: isolate(c, pick_volume_owner(c, node)),
    "kill-coordinator": lambda cluster, _: KillCoordinator(cluster),
    "pause-and-takeover": lambda cluster, _: PauseCoordinator(cluster, with_takeover=True),
    "faulty-network": lambda cluster, _: FaultyNetwork(cluster),
}
"""The faults of a lab with shared disks. Node faults are included because they move ownership."""

DRAW_ORDER = (
    "kill-san",
    "isolate",
    "pause-agent",
    "pause-owner",
    "pause-in-write",
    "kill",
    "kill-paused-node",
    "kill-coordinator",
    "kill-owner",
    "cut-san",
    "isolate-owner",
    "pause-owner-in-write",
    "cut-san-of-owner",
    "pause-san",
    "pause-and-takeover",
    "slow-san",
    "preempt-key",
    "faulty-network",
    "cut-san-path",
    "stall-san-path",
)
"""Storage seeds draw from this by position, so any change alters every seed's run."""
