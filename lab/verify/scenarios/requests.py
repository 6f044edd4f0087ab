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
    FailbackMode,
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
    StartCluster,
    StartNode,
    StartVm,
    StopCluster,
    StopNode,
    StopVm,
    SwitchResource,
)
from lab.verify.scenarios.aliases import standard_form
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
class RequestContext:
    """The request parameters that a script leaves to its runner."""

    spec: VmSpec
    """The template for every VM."""

    witness_for: Callable[[QuorumMode], Witness | None]
    newest_attempt: Callable[[], AttemptId]
    migration_options: tuple[tuple[str, Any], ...] = ()
    """The options of every migration, in the form that `MigrateVm` takes."""

    volumes: tuple[VolumeName, ...] = ()
    """Each VM gets a disk of `disk_bytes` on one of these. Without volumes, VMs have no disks."""

    disk_bytes: int = 0

    def spec_for(self, vm: VmName) -> VmSpec:
        """Return the spec of a VM.

        VMs with disks get distinct seeds, so that their blocks can be told apart.
        """
        if not self.volumes:
            return self.spec
        seed = crc32(vm.encode())
        volume = self.volumes[seed % len(self.volumes)]
        disk = VmDisk(volume, f"{vm}/{vm}.vhd", self.disk_bytes)
        return replace(self.spec, seed=seed, disks=(disk,), home=volume)


def build_request(tokens: Sequence[str], context: RequestContext) -> Request | None:
    """Return the request for a command, or None if it is not an operator command."""
    tokens = standard_form(tokens)
    match tokens:
        case ["vm", vm, "on", node]:
            return CreateVm(VmName(vm), context.spec_for(VmName(vm)), NodeName(node), start=True)
        case ["start", vm]:
            return StartVm(VmName(vm))
        case ["stop", vm]:
            return StopVm(VmName(vm))
        case ["save", vm]:
            return SaveVm(VmName(vm))
        case ["migrate", vm, "to", node]:
            return MigrateVm(
                VmName(vm), NodeName(node), DEFAULT_POLICY, Verify.FULL, context.migration_options
            )
        case ["cancel"]:
            return CancelAttempt(context.newest_attempt())
        case ["add", node]:
            return JoinNode(NodeName(node))
        case ["drain", node]:
            return PauseNode(NodeName(node), drain=True)
        case ["resume", node]:
            return ResumeNode(NodeName(node))
        case ["move", volume, "to", node]:
            return MoveClusterDisk(VolumeName(volume), NodeName(node), is_volume=True)
        case ["redirect" | "direct" as verb, volume]:
            return RedirectVolume(VolumeName(volume), verb == "redirect")
    return _build_cluster_request(tokens, context)


def _build_cluster_request(tokens: Sequence[str], context: RequestContext) -> Request | None:
    match tokens:
        case ["quorum", mode]:
            quorum_mode = QuorumMode(mode)
            return SetQuorum(quorum_mode, context.witness_for(quorum_mode))
        case ["weight", node, votes]:
            return SetWeight(NodeName(node), int(votes))
        case ["set", setting]:
            name, _, value = setting.partition("=")
            return SetProperties(((name, int(value)),))
        case ["stop-node", node]:
            return StopNode(NodeName(node))
        case ["start-node", node]:
            return StartNode(NodeName(node))
        case ["stop-cluster"]:
            return StopCluster()
        case ["start-cluster"]:
            return StartCluster()
        case ["failback", node]:
            return ResumeNode(NodeName(node), FailbackMode.IMMEDIATE)
        case ["online" | "offline" as verb, volume]:
            return SwitchResource(volume, verb == "online")
        case ["evict", node]:
            return EvictNode(NodeName(node))
        case ["force-quorum", node]:
            return ForceQuorum((NodeName(node),), confirmed=True)
    return None
