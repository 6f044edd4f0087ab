from coordinator.requests import CreateVm, EvictNode, MigrateVm, SetQuorum
from lab.verify.scenarios.requests import RequestContext, build_request
from protocol.names import (
    PAGE_BYTES,
    AttemptId,
    Fill,
    NodeName,
    QuorumMode,
    VmName,
    VmSpec,
    Witness,
    WitnessKind,
    Workload,
)

SPEC = VmSpec(PAGE_BYTES, Workload("idle"), Fill.ZERO, 1)
DISK = Witness("w", WitnessKind.DISK, "/w")
CONTEXT = RequestContext(SPEC, {QuorumMode.DISK_ONLY: DISK}.get, lambda: AttemptId(4))


def test_operator_commands_become_requests_and_faults_do_not() -> None:
    vm, node = VmName("a"), NodeName("node1")
    assert build_request(["vm", "a", "on", "node1"], CONTEXT) == CreateVm(
        vm, SPEC, node, start=True
    )
    assert isinstance(build_request(["migrate", "a", "to", "node1"], CONTEXT), MigrateVm)
    assert build_request(["evict", "node1"], CONTEXT) == EvictNode(node)
    assert build_request(["quorum", "DiskOnly"], CONTEXT) == SetQuorum(QuorumMode.DISK_ONLY, DISK)
    assert build_request(["kill", "node1"], CONTEXT) is None
