"""VMs of a simulated agent have the same timing behaviour as those of the real agent."""

from collections.abc import Callable
from typing import Any

from agent import actions, events
from coordinator.vms.create_request import CreateVm
from lab.verify.simulation.agent import SimAgent
from lab.verify.simulation.cluster import SimCluster
from lab.verify.simulation.guest import wave_vm
from protocol.names import Epoch, Hold, NodeName, VmName

ONE = NodeName("node1")
VM, OTHER = VmName("vm1"), VmName("vm2")


def a_lab() -> tuple[SimCluster, SimAgent, list[Any]]:
    """Return a fault-free lab with a VM on node1, and that agent's later VM events."""
    cluster = SimCluster(5)
    cluster.start()
    cluster.submit(CreateVm(VM, wave_vm(10), ONE, start=True))
    cluster.run(8.0)
    agent = cluster.machines[ONE].agent
    assert agent is not None
    received: list[Any] = []
    agent.feed = listening(agent.feed, received)  # type: ignore[method-assign, assignment]
    return cluster, agent, received


def listening(feed: Callable[[Any], None], received: list[Any]) -> Callable[[Any], None]:
    def both(event: Any) -> None:
        if isinstance(event, events.VmFailed | events.VmDestroyed | events.VmCreated):
            received.append(event)
        feed(event)

    return both


def test_worker_applies_commands_in_order() -> None:
    cluster, agent, _ = a_lab()
    worker = agent.vms.worker(VM)
    assert worker is not None
    for _ in range(100):
        agent.vms.set_holds(actions.SetHolds(VM, Epoch(1), Hold.ATTEMPT))
        agent.vms.set_holds(actions.SetHolds(VM, Epoch(1), Hold.NONE))
        cluster.run(0.01)
        assert worker.holds is Hold.NONE


def test_worker_commands_stay_ordered_across_a_freeze() -> None:
    cluster, agent, _ = a_lab()
    worker = agent.vms.worker(VM)
    assert worker is not None
    for pause_s in (0.01, 0.051, 0.074, 0.099):
        agent.vms.set_holds(actions.SetHolds(VM, Epoch(1), Hold.ATTEMPT))
        worker.freeze()
        cluster.run(pause_s)
        agent.vms.set_holds(actions.SetHolds(VM, Epoch(1), Hold.NONE))
        cluster.run(pause_s / 2)
        worker.thaw()
        cluster.run(0.2)
        assert worker.holds is Hold.NONE


def test_worker_crash_is_reported_once_and_the_vm_restarts() -> None:
    cluster, agent, received = a_lab()

    assert agent.vms.crash_worker(VM)
    assert not agent.vms.crash_worker(VM)
    assert received == []
    cluster.run(10.0)

    assert sum(isinstance(event, events.VmFailed) for event in received) == 1
    assert cluster.settle(30.0) == []
    assert cluster.checker.vms[VM]["epoch"] == 2


def test_destroy_right_after_a_crash_reports_only_destroyed() -> None:
    cluster, agent, received = a_lab()

    agent.vms.crash_worker(VM)
    agent.vms.destroy(VM)
    cluster.run(1.0)

    assert {type(event) for event in received} == {events.VmDestroyed}


def test_destroy_waits_for_a_fork_in_progress() -> None:
    cluster, agent, received = a_lab()

    agent.vms.create(actions.CreateVm(OTHER, Epoch(1), wave_vm(10), Hold.ATTEMPT))
    agent.vms.destroy(OTHER)
    cluster.run(0.015)
    assert received == []
    cluster.run(1.0)

    assert received == [events.VmDestroyed(OTHER)]
    assert [worker.vm for worker in cluster.machines[ONE].workers] == [VM]


def test_worker_forked_while_the_agent_dies_exits_promptly() -> None:
    cluster, agent, _ = a_lab()
    machine = cluster.machines[ONE]
    agent.vms.create(actions.CreateVm(OTHER, Epoch(1), wave_vm(10), Hold.ATTEMPT))
    machine.kill()

    seen = []
    for _ in range(200):
        cluster.run(0.001)
        seen.append([worker.vm for worker in machine.workers])

    assert [OTHER] in seen
    assert seen.count([OTHER]) < 10
    assert seen[-1] == []
