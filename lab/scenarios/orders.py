"""Translation of a script's operator commands into coordinator requests."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any
from zlib import crc32

from agent.policies import DEFAULT_POLICY
from coordinator.requests import (
    CancelAttempt,
    CreateVm,
    EvictNode,
    ForceQuorum,
    JoinNode,
    MigrateVm,
    MoveClusterDisk,
    PauseNode,
    RedirectVolume,
    Request,
    ResumeNode,
    SaveVm,
    SetProperties,
    SetQuorum,
    SetWeight,
    StartNode,
    StartVm,
    StopNode,
    StopVm,
)
from lab.scenarios.aliases import standard_form
from protocol.names import (
    AttemptId,
    NodeName,
    QuorumMode,
    Verify,
    VmDisk,
    VmName,
    VmSpec,
    VolumeName,
    Witness,
)


@dataclass(frozen=True, slots=True)
class Stage:
    """The request parameters that a script leaves to its runner."""

    spec: VmSpec
    """The template for every VM."""

    witness_of: Callable[[QuorumMode], Witness | None]
    newest_attempt: Callable[[], AttemptId]
    travel: tuple[tuple[str, Any], ...] = ()
    """The options of every migration, in the form that `MigrateVm` takes."""

    volumes: tuple[VolumeName, ...] = ()
    """Each VM gets a disk of `disk_bytes` on one of these. Without volumes, VMs have no disks."""

    disk_bytes: int = 0

    def spec_of(self, vm: VmName) -> VmSpec:
        """Return the spec of a VM.

        VMs with disks get distinct seeds, so that their blocks can be told apart.
        """
        if not self.volumes:
            return self.spec
        seed = crc32(vm.encode())
        volume = self.volumes[seed % len(self.volumes)]
        disk = VmDisk(volume, f"{vm}/{vm}.vhd", self.disk_bytes)
        return replace(self.spec, seed=seed, disks=(disk,), home=volume)


def order_of(words: Sequence[str], stage: Stage) -> Request | None:
    """Return the request for a command, or None if it is not an operator command."""
    words = standard_form(words)
    match words:
        case ["vm", vm, "on", node]:
            return CreateVm(VmName(vm), stage.spec_of(VmName(vm)), NodeName(node), start=True)
        case ["start", vm]:
            return StartVm(VmName(vm))
        case ["stop", vm]:
            return StopVm(VmName(vm))
        case ["save", vm]:
            return SaveVm(VmName(vm))
        case ["migrate", vm, "to", node]:
            return MigrateVm(VmName(vm), NodeName(node), DEFAULT_POLICY, Verify.FULL, stage.travel)
        case ["cancel"]:
            return CancelAttempt(stage.newest_attempt())
        case ["add", node]:
            return JoinNode(NodeName(node))
        case ["drain", node]:
            return PauseNode(NodeName(node), drain=True)
        case ["resume", node]:
            return ResumeNode(NodeName(node))
        case ["move", volume, "to", node]:
            return MoveClusterDisk(VolumeName(volume), NodeName(node), is_volume=True)
        case ["redirect" | "direct" as how, volume]:
            return RedirectVolume(VolumeName(volume), how == "redirect")
    return _vote_order(words, stage)


def _vote_order(words: Sequence[str], stage: Stage) -> Request | None:
    match words:
        case ["quorum", mode]:
            chosen = QuorumMode(mode)
            return SetQuorum(chosen, stage.witness_of(chosen))
        case ["weight", node, votes]:
            return SetWeight(NodeName(node), int(votes))
        case ["set", setting]:
            name, _, value = setting.partition("=")
            return SetProperties(((name, int(value)),))
        case ["stop-node", node]:
            return StopNode(NodeName(node))
        case ["start-node", node]:
            return StartNode(NodeName(node))
        case ["evict", node]:
            return EvictNode(NodeName(node))
        case ["force-quorum", node]:
            return ForceQuorum((NodeName(node),), oath=True)
    return None
