"""Post-commit hooks: the responses, messages and follow-ups after a plan commits or is dropped."""

from coordinator.actions import PublishProgress
from coordinator.connectivity.agents import Agent
from coordinator.events import RequestId
from coordinator.groups.lifecycle import Create, Remove, TurnOff, TurnOn
from coordinator.groups.operations import FailOnPurpose, Relocate, resource_named
from coordinator.groups.ownership import FailOver, Give, RaiseEpoch
from coordinator.groups.reconciler import Tending
from coordinator.groups.saving import Discard, GoOn, NotSaved, Save, TakeOffline
from coordinator.groups.stops import TakeStopped
from coordinator.groups.transfers import Export, Import
from coordinator.membership.evicting import Evict
from coordinator.membership.forming import Form, Join
from coordinator.membership.installations import Install, Installations
from coordinator.membership.pauses import EndDrain, Pause, Resume
from coordinator.membership.removing import RemoveAll, last_removed
from coordinator.membership.views import MarkHeld
from coordinator.migration.attempts import Abort, Close, Commit, Open
from coordinator.migration.draining import Draining
from coordinator.migration.estimates import Estimate
from coordinator.migration.orchestrator import Conductor
from coordinator.migration.waiting import Begin, Waiting
from coordinator.properties import Configure
from coordinator.quorum.force import Force
from coordinator.requests import Accepted, Declined, Unknown
from coordinator.store.rows import CLUSTER, VIEW
from coordinator.txn.context import CoreContext
from coordinator.txn.writer import Plan, WriteSet
from coordinator.validation import running
from protocol.messages import Evicted, InstallationChanged, Measured, ProposeView, Welcome
from protocol.names import AttemptId, Decision, NodeName, ViewNumber, VmName

NodeAnswer = Measured | InstallationChanged
"""Replies that any connected node may send, whether or not it is a member."""


class Aftermath:
    """Announces decisions to operators and agents, which never happens before they are
    committed.
    """

    def __init__(
        self, context: CoreContext, tending: Tending, conductor: Conductor, draining: Draining
    ) -> None:
        self._context = context
        self._tending = tending
        self._conductor = conductor
        self._draining = draining
        self.waiting = Waiting(context)
        self.validations = running.Validations(context)
        self.installations = Installations(context)
        self._until_held: list[tuple[RequestId, dict[str, object]]] = []
        """Responses that are deferred until the newest view is committed."""

    def written(self, plan: Plan, write_set: WriteSet) -> None:
        request = plan.request
        if write_set.answer is not None and not isinstance(plan, Open):
            self._context.answer(request, write_set.answer)
        elif (response := plan.answer(self._context.state)) is not None:
            self._answer_with(request, response, plan)
        match plan:
            case Form() | Join():
                self._membership_asked(plan)
            case Force():
                self._forced()
            case MarkHeld():
                self._view_holds()
            case Configure() if plan.sets_clocks:
                self._clocks_set(plan.sets_pace)
            case Evict() | RemoveAll():
                self._let_go(plan)
            case Create(body=body):
                self._context.answer(request, Accepted({"vm": body.vm, **self._owner_of(body.vm)}))
                self._tending.named(body.vm)
            case TurnOn(_, vm) | TurnOff(_, vm) | Save(_, vm) | TakeOffline(_, vm):
                self._context.answer(request, Accepted({"vm": vm, **self._owner_of(vm)}))
                self._tending.named(vm)
            case Import(body=body):
                self._tending.named(body.vm)
            case GoOn(vm):
                self._tending.goes_on(vm)
            case Discard(_, vm):
                self._context.answer(request, Accepted({"vm": vm, **self._owner_of(vm)}))
                self._tending.discarded(vm)
            case Remove(_, vm):
                self._context.answer(request, Accepted({"vm": vm}))
            case Give(vm) | RaiseEpoch(vm) | NotSaved(vm) | Relocate(_, vm) | Export(_, vm):
                self._tending.named(vm)
            case FailOver(vm) | TakeStopped(vm):
                self._released(vm)
            case FailOnPurpose(_, resource):
                if (named := resource_named(self._context.state, resource)) is not None:
                    self._tending.fail(named[0].name, named[1], "an operator injected a failure")
            case Open():
                self._attempt_asked(plan, write_set)
            case Begin(attempt):
                self._has_begun(attempt)
            case Commit(attempt) | Abort(attempt):
                self._context.answer(request, Accepted({"attempt": attempt}))
                self._conductor.decided(attempt)
            case Close(attempt):
                self._closed(attempt)
            case Estimate():
                self._conductor.estimates.begin(plan)
            case Install() | running.Begin() | running.Cancel() | running.Keep():
                self._nodes_asked(plan)
            case Pause(_, node) | Resume(_, node):
                self._draining.forget(node)
                self._context.answer(request, Accepted({"node": node}))
                self._draining.tick()
            case EndDrain() | _:
                if any(key == VIEW for key, _ in write_set.puts):
                    self._propose_to_all()

    def _nodes_asked(self, plan: Install | running.Begin | running.Cancel | running.Keep) -> None:
        """Follow up on plans that address nodes directly, whether or not they are members."""
        match plan:
            case Install():
                self.installations.begin(plan)
            case running.Begin():
                self.validations.begin(plan)
            case running.Cancel():
                self.validations.cancel(plan)
            case running.Keep():
                self.validations.kept()

    def _answer_with(self, request: RequestId | None, body: dict[str, object], plan: Plan) -> None:
        row = self._context.state.cache.view
        pending = row is not None and not row.holds
        if request is not None and pending and plan.answered_when_held:
            self._until_held.append((request, body))
        else:
            self._context.answer(request, Accepted(dict(body)))

    def told(self, agent: Agent, message: NodeAnswer) -> None:
        if isinstance(message, Measured):
            self.validations.told(agent, message)
        else:
            self.installations.told(agent, message)

    def tick(self) -> None:
        """Time out nodes that have not replied."""
        self.validations.tick()
        self.installations.tick()

    def dropped(self, plan: Plan, why: Declined | None) -> None:
        """Handle a plan that wrote nothing: send its refusal, and let its migration proceed."""
        if why is not None:
            self._context.answer(plan.request, why)
        match plan:
            case Commit(attempt) if why is not None:
                self._conductor.refused(attempt, why.message)
            case Commit(attempt) | Abort(attempt):
                self._conductor.decided(attempt)
            case _:
                pass

    def give_up_waiting(self) -> None:
        """Answer waiting requests after a loss of leadership, when their outcome is unknown."""
        self._conductor.estimates.give_up()
        self.validations.give_up()
        self.installations.give_up()
        for request, _ in self._until_held:
            message = (
                "The change was stored, but the coordinator lost leadership before it took effect."
            )
            self._context.answer(request, Unknown(message))
        self._until_held.clear()

    # ---- Membership

    def _membership_asked(self, plan: Form | Join) -> None:
        state = self._context.state
        cluster = state.cache.cluster
        assert cluster is not None
        names: tuple[NodeName, ...]
        if isinstance(plan, Form):
            names, body = plan.body.nodes, {"cluster": plan.body.name, CLUSTER + "_id": cluster.id}
            state.led_at = state.now  # the quorum timeout starts now
        else:
            names, body = (plan.node,), {"node": plan.node}
        self._until_held.append((plan.request, dict(body)))
        for agent in state.agents:
            if agent.node in names:
                agent.welcomed, agent.heard_at = True, state.now
                welcome = Welcome(cluster.id, state.term, agent.incarnation, cluster.timing)
                self._context.send(agent, welcome)
        self._propose_to_all()

    def _evicted(self, node: NodeName) -> None:
        """Notify an evicted node. If it is disconnected, it is notified on its next Hello."""
        state, agent = self._context.state, self._context.state.agents.at(node)
        if agent is not None and agent.welcomed:
            evicted = Evicted(self._context.cluster, state.term, agent.incarnation)
            self._context.send(agent, evicted)
            self._context.hang_up(agent.link, f"node {node} was evicted")
        self._propose_to_all()

    def _let_go(self, plan: Evict | RemoveAll) -> None:
        if isinstance(plan, Evict):
            self._evicted(plan.node)
        else:
            self._removed()

    def _removed(self) -> None:
        """Release all nodes of a removed cluster.

        Their next incarnations know none of its view or vote numbers, so the counters restart.
        """
        state = self._context.state
        gone = last_removed(state).id
        for agent in state.agents:
            if agent.welcomed:
                self._context.send(agent, Evicted(gone, state.term, agent.incarnation))
        state.highest_view, state.highest_index = ViewNumber(0), 0

    def _clocks_set(self, new_pace: bool) -> None:
        """Send the new timing to all agents.

        Until all have adopted a new heartbeat rate, faster nodes may consider slower ones dead. A
        rate change therefore starts a quiet period without new views and restarts the quorum
        timeout.
        """
        state = self._context.state
        cluster = state.cache.cluster
        assert cluster is not None
        timing = cluster.timing
        if new_pace:
            state.led_at = state.now
            state.calm_until = max(state.calm_until, state.now + state.cache.calm_s)
        for agent in state.agents:
            if agent.welcomed:
                welcome = Welcome(cluster.id, state.term, agent.incarnation, timing)
                self._context.send(agent, welcome)

    def _forced(self) -> None:
        """Propose a forced view and restart the quorum timeout.

        The quiet period lets lease grants to the excluded nodes expire.
        """
        state = self._context.state
        state.led_at = state.now
        state.calm_until = state.now + state.cache.calm_s
        self._propose_to_all()

    def propose_to(self, agent: Agent) -> None:
        """Send the newest view to an agent that is a member or has been removed."""
        row = self._context.state.cache.view
        if row is None:
            return
        is_member = row.view.incarnation_of(agent.node) == agent.incarnation
        if is_member or agent.incarnation in row.left:
            view = ProposeView(self._context.cluster, self._context.state.term, row.view)
            self._context.send(agent, view)

    def _propose_to_all(self) -> None:
        row = self._context.state.cache.view
        assert row is not None
        out = {dropped.incarnation for dropped in row.dropped}
        for agent in self._context.state.agents:
            if not agent.welcomed:
                continue
            if agent.incarnation in out and agent.incarnation not in row.left:
                view = ProposeView(self._context.cluster, self._context.state.term, row.view)
                self._context.send(agent, view)
            else:
                self.propose_to(agent)
        self._context.look = True

    def _view_holds(self) -> None:
        state = self._context.state
        row = state.cache.view
        assert row is not None
        if row.changed:
            state.calm_until = max(state.calm_until, state.now + state.cache.calm_s)
        for request, body in self._until_held:
            self._context.answer(request, Accepted(dict(body)))
        self._until_held.clear()
        for agent in state.agents:
            agent.no_lease_since = None  # the lease restarts with the view
        self._conductor.look_for_ends()
        self._tending.all()
        self._context.look = True

    # ---- VMs and migration attempts

    def _owner_of(self, vm: VmName) -> dict[str, object]:
        row = self._context.state.cache.vms[vm]
        return {"node": row.owner, "epoch": row.epoch}

    def _released(self, vm: VmName) -> None:
        for row in list(self._context.state.cache.unclosed.values()):
            if row.vm == vm and row.decision is not Decision.OPEN:
                self._conductor.decided(row.id)
        self._tending.named(vm)

    def _attempt_asked(self, plan: Open, write_set: WriteSet) -> None:
        assert write_set.attempt is not None
        if write_set.attempt in self._context.state.cache.queued:
            self._context.answer(plan.request, Accepted({"attempt": write_set.attempt}))
            self._context.out.append(PublishProgress(write_set.attempt))
            return
        row = self._context.state.cache.attempts[write_set.attempt]
        if write_set.answer is not None:
            self._context.answer(plan.request, write_set.answer)
            return
        if plan.request is None:
            self._draining.opened(row.vm)
        self._context.answer(plan.request, Accepted({"attempt": row.id}))
        self._conductor.opened(row)
        if plan.request is None:
            self._draining.tick()  # the node may have more than one migration slot

    def _has_begun(self, attempt: AttemptId) -> None:
        row = self._context.state.cache.attempts[attempt]
        if row.closed:
            self._context.out.append(PublishProgress(attempt))
        else:
            self._conductor.opened(row)

    def _closed(self, attempt: AttemptId) -> None:
        row = self._context.state.cache.attempts[attempt]
        self._conductor.closed(row.id)
        self._tending.settled(row.vm)
        self._tending.named(row.vm)
        self.waiting.tick()
        self._draining.tick()
