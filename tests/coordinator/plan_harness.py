"""A cluster state that tests set up directly (rows and agents) to prepare plans against."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from coordinator.connectivity.agents import Agent
from coordinator.events import LinkId, WorkId
from coordinator.requests import Declined
from coordinator.store.interface import Txn
from coordinator.store.rows import (
    CLUSTER,
    VIEW,
    AttemptRow,
    ClusterRow,
    NodeRow,
    ViewRow,
    VmRow,
    attempt_key,
    node_key,
    vm_key,
)
from coordinator.txn.state import CoreState
from coordinator.txn.writer import Plan, TxnWriter, WriteSet
from protocol.messages import Hello, RouteReport, VmReport
from protocol.names import (
    AttemptId,
    ClusterId,
    Decision,
    Epoch,
    Hold,
    Incarnation,
    Member,
    NodeName,
    Outcome,
    Term,
    Verify,
    View,
    ViewNumber,
    VmName,
    VoteConfig,
)
from tests.coordinator.builders import MIB, NETWORKS, TIMING, config, endpoint, spec

A, B, C, D = map(NodeName, "abcd")
SQL, WEB = VmName("sql01"), VmName("web01")
LAB = ClusterId("lab-1")
NODE_BYTES = 1024 * MIB


def incarnation_of(node: str, number: int = 1) -> Incarnation:
    return Incarnation(f"{node}-{number}")


def member(node: str, number: int = 1) -> Member:
    return Member(NodeName(node), incarnation_of(node, number), endpoint(node))


class PlanHarness:
    """All of `names` are connected members of a committed view and reach one another."""

    def __init__(self, names: str = "abc", memory_bytes: int = NODE_BYTES) -> None:
        self.state = CoreState(config(), now=100.0, term=Term(3), leading_since=90.0)
        self.names = names
        self._revision = 0
        self._links = 0
        self.put(CLUSTER, ClusterRow(LAB, "test", TIMING).data())
        for name in names:
            self.node(name, memory_bytes)
            self.connect(name, memory_bytes=memory_bytes)
        self.view(names)

    def put(self, key: str, value: Mapping[str, Any] | None) -> None:
        """Apply a row to the cache as if it had been committed."""
        self._revision += 1
        self.state.cache.apply(key, self._revision, value)

    # ---- nodes

    def node(self, name: str, memory_bytes: int = NODE_BYTES, **fields: Any) -> None:
        row = NodeRow(NodeName(name), memory_bytes, **fields)
        self.put(node_key(row.name), row.data())

    def connect(self, name: str, number: int = 1, memory_bytes: int = NODE_BYTES) -> Agent:
        self._links += 1
        at = endpoint(name)
        hello = Hello(
            NodeName(name),
            incarnation_of(name, number),
            LAB,
            Term(0),
            ViewNumber(0),
            None,
            at,
            memory_bytes,
            "software",
            (),
            (),
        )
        self.state.agents.register(LinkId(self._links), hello, self.state.now)
        agent = self.agent(name)
        agent.welcomed = agent.has_reported = True
        agent.lease_s = 5.0
        self.set_reachable(name, self.names)
        return agent

    def agent(self, name: str) -> Agent:
        agent = self.state.agents.by_node(NodeName(name))
        assert agent is not None
        return agent

    def set_reachable(self, name: str, others: str) -> None:
        agent = self.agent(name)
        agent.routes = tuple(
            RouteReport(NodeName(other), network.name, True)
            for other in others
            if other != name
            for network in NETWORKS
        )
        agent.reachable_peers = frozenset(route.node for route in agent.routes)

    def cut(self, name: str) -> None:
        """Drop the node's control link; its peers may still get its heartbeats."""
        self.state.agents.forget(self.agent(name).link)

    def die(self, name: str) -> None:
        self.cut(name)
        for agent in self.state.agents:
            self.set_reachable(agent.node, "".join(n for n in self.names if n != name))

    # ---- views

    def view(self, *members: str, number: int = 1, held: View | None = None) -> View:
        """Write a view, committed unless `held` is another. 'a2' is node a, incarnation 2."""
        incarnations = members[0] if len(members) == 1 else members
        view_members = tuple(member(name[0], int(name[1:] or 1)) for name in incarnations)
        votes = VoteConfig(1, tuple((NodeName(n), 1) for n in self.names))
        view = View(ViewNumber(number), view_members, votes)
        self.put(VIEW, ViewRow(view, held or view, self.state.term).data())
        for agent in self.state.agents:
            agent.acked = view.number if held is None else held.number
        return view

    # ---- VMs and attempts

    def vm(self, name: VmName = SQL, owner: str = "a", number: int = 1, **fields: Any) -> VmRow:
        """Add a VM that runs on `owner` and is reported by it. `fields` override its row."""
        memory_bytes = fields.pop("memory_bytes", 64 * MIB)
        at = incarnation_of(owner, number)
        facts: dict[str, Any] = {"owner_incarnation": at, "epoch": 1, "on": True, "live": True}
        row = VmRow(name, spec(memory_bytes), NodeName(owner), **{**facts, **fields})
        self.put(vm_key(name), row.data())
        if row.live and row.on and self.state.agents.by_node(row.owner) is not None:
            self.report(owner, name, int(row.epoch))
        return row

    def report(self, node: str, vm: VmName = SQL, epoch: int = 1) -> VmReport:
        report = VmReport(vm, Epoch(epoch), True, Hold.NONE, steps=7, dirty_bytes_per_s=0.0)
        self.agent(node).vms[vm] = report
        return report

    def attempt(
        self, number: int = 1, vm: VmName = SQL, source: str = "a", target: str = "b", **fields: Any
    ) -> AttemptRow:
        """Add an open attempt at epoch 1, and refer to it in its VM's row."""
        row = AttemptRow(
            id=AttemptId(number),
            vm=vm,
            source=NodeName(source),
            source_incarnation=incarnation_of(source),
            target=NodeName(target),
            target_incarnation=incarnation_of(target),
            epoch=Epoch(fields.pop("epoch", 1)),
            policy="2008r2",
            verify=Verify.FULL,
            asked_at=99.0,
            **fields,
        )
        self.put(attempt_key(row.id), row.data())
        known = self.state.cache.vms.get(vm)
        if known is not None and not row.closed:
            self.put(vm_key(vm), replace(known, attempt=row.id).data())
        return row

    def aborted(self, **fields: Any) -> AttemptRow:
        return self.attempt(decision=Decision.ABORTED, outcome=Outcome.FAILED, **fields)

    # ---- what plans make of it

    def write_set_of(self, plan: Plan) -> WriteSet:
        write_set = plan.prepare(self.state)
        assert isinstance(write_set, WriteSet), write_set
        return write_set

    def declined(self, plan: Plan) -> Declined:
        refusal = plan.prepare(self.state)
        assert isinstance(refusal, Declined), refusal
        return refusal

    def transaction(self, plan: Plan) -> Txn:
        writer = TxnWriter()
        writer.put(plan)
        _, action = writer.poll(self.state, WorkId(1))
        assert action is not None
        return action.txn

    def compared(self, plan: Plan) -> set[str]:
        """Return the keys that the transaction compares, and check their revisions."""
        compares = self.transaction(plan).compares
        for compare in compares:
            assert compare.revision == self.state.cache.revision(compare.key)
        return {compare.key for compare in compares}

    def write(self, plan: Plan) -> WriteSet:
        """Prepare the plan and apply its transaction to the cache."""
        write_set = self.write_set_of(plan)
        for put in self.transaction(plan).puts:
            self.put(put.key, put.value)
        for key in write_set.deletes:
            self.put(key, None)
        return write_set

    def row(self, name: VmName = SQL) -> VmRow:
        return self.state.cache.vms[name]


def rows_of(write_set: WriteSet) -> dict[str, dict[str, Any]]:
    return dict(write_set.puts)


def ids_of(write_set: WriteSet) -> list[int]:
    return [note.id for note in write_set.log_entries]
