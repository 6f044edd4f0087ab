"""Storage faults: lost SAN paths, a slow or paused SAN, a missing witness and a full disk."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from cli.errors import Inconclusive
from lab.common.errors import LabError
from lab.faults import process_ops, san_admin, witness_folders
from lab.faults.effects import BlockedFile, Effect, SanDelay, SanPathCut, WitnessOffline
from lab.faults.interface import Fault
from lab.faults.programs import Pause
from lab.process.home import LabRecord
from lab.process.procfs import is_running
from lab.topology.constants import SAN
from lab.topology.san import witness_lun
from lab.topology.topology import load_topology
from protocol.units import plural
from protocol.vm_files import registration_name

STATE_FILE = "node.msgpack.new"
"""Where an agent writes its state, before it renames the file."""


@dataclass
class CutSan(Fault):
    """Reset a node's connections to the SAN and refuse new ones. No victim means all nodes."""

    waits_for = "connection"

    network: str | None = None
    closed: int = 0

    def check(self) -> None:
        san_admin.source_addresses(self.lab, self.victim or None, self.network)

    def effects(self) -> Sequence[Effect]:
        sources = san_admin.source_addresses(self.lab, self.victim or None, self.network)
        return [
            SanPathCut(node.name, network)
            for node in self.lab.nodes
            for network, address in node.addresses.items()
            if address in sources
        ]

    async def apply(self) -> None:
        self.closed = await san_admin.cut(self.lab, self.victim or None, self.network)

    async def verify(self) -> str:
        if not self.closed:
            raise Inconclusive(f"{self.victim or 'the nodes'} had no connection to the SAN to cut")
        return f"reset {plural(self.closed, 'connection')}"


@dataclass
class SlowSan(Fault):
    """Delay every SAN command."""

    waits_for = "read or write"

    delay_s: float = 0.2

    def check(self) -> None:
        process_ops.find_program(self.lab, SAN)

    def effects(self) -> Sequence[Effect]:
        return [SanDelay(self.delay_s)]

    async def apply(self) -> None:
        await san_admin.slow(self.lab, self.delay_s)

    async def verify(self) -> str:
        return f"the SAN confirmed a delay of {self.delay_s:g} s per command"


@dataclass
class PauseSan(Pause):
    """SIGSTOP the SAN. Commands stall, but none is lost."""

    def __post_init__(self) -> None:
        self.victim = SAN


@dataclass
class WitnessDown(Fault):
    """Make a folder witness unreachable by renaming the folder."""

    waits_for = "node that uses the witness"

    async def apply(self) -> None:
        witness_folders.take_offline(self.lab.state_dir)

    def effects(self) -> Sequence[Effect]:
        return [WitnessOffline()]

    async def verify(self) -> str:
        if witness_folders.online(self.lab.state_dir):
            raise Inconclusive("the witness folder was recreated during the fault")
        return "the witness folder was missing"


def has_witness_lun(lab: LabRecord) -> bool:
    return witness_lun(load_topology(lab.topology_path)) is not None


class CutWitness(CutSan):
    """Cut a node off from the SAN that has the witness disk, and so from its other disks too."""

    def check(self) -> None:
        if not has_witness_lun(self.lab):
            raise LabError(
                "only a witness disk on the SAN can be cut off from one node: give the topology "
                "one, or use witness-down"
            )
        super().check()


@dataclass
class FullDisk(Fault):
    """Make a node's writes to its state file fail, as on a full disk."""

    needs_holder = True

    _earlier_errors: int = field(default=0, init=False)

    def effects(self) -> Sequence[BlockedFile]:
        return [BlockedFile(self.victim, STATE_FILE, is_fatal=True)]

    async def apply(self) -> None:
        self._earlier_errors = self._logged_errors()
        _block(self.lab, self.effects())

    def _logged_errors(self) -> int:
        log = self.lab.log_path(self.victim)
        return log.read_bytes().count(f"/{STATE_FILE}".encode()) if log.exists() else 0

    async def verify(self) -> str:
        """Check that the agent has exited, as it must when it cannot persist its state."""
        is_cause = self._logged_errors() != self._earlier_errors
        if is_running(self.lab.node(self.victim).process) or not is_cause:
            raise Inconclusive(f"{self.victim} did not write its state during the fault")
        return f"{self.victim} exited because it could not write its state"


@dataclass
class StorageFails(Fault):
    """Make the storage handover (S10) fail for the VMs that run on other nodes.

    That step writes the VM's configuration file on the target.
    """

    waits_for = "migration"

    blocked: list[BlockedFile] = field(default_factory=list, init=False)

    async def apply(self) -> None:
        from lab.deploy.worker_probe import all_workers  # deferred: slow to import

        for vm, copies in all_workers(self.lab).items():
            for probe in copies:
                probe.close()
            path = f"vms/{registration_name(vm)}"
            if not (self.lab.state_dir / "nodes" / self.victim / path).is_file():
                self.blocked.append(BlockedFile(self.victim, path))
        for file in self.blocked:
            if not file.location(self.lab.state_dir).is_dir():
                file.failed_write(self.lab.state_dir).unlink(missing_ok=True)  # of an earlier fault
        _block(self.lab, self.blocked)

    def effects(self) -> Sequence[Effect]:
        return self.blocked

    async def verify(self) -> str:
        if not self.blocked:
            raise Inconclusive(f"no VM was running that {self.victim} could receive")
        return f"{self.victim} was blocked from registering {plural(len(self.blocked), 'VM')}"


def _block(lab: LabRecord, files: Sequence[BlockedFile]) -> None:
    for file in files:
        file.location(lab.state_dir).mkdir(0o700, parents=True, exist_ok=True)
