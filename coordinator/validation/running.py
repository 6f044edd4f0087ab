"""Runs a validation: sends tasks to the nodes, collects the answers, evaluates the tests and stores
the result.

Measurements are stored only at the end, so they are lost if the leader changes. The next leader
finds a Running row from an older term and does not resume it.
"""

from dataclasses import dataclass, field

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.events import RequestId
from coordinator.requests import Accepted, CancelValidation, Declined, Request, ValidateNodes
from coordinator.store import validation_row
from coordinator.store.validation_row import validation_key
from coordinator.txn.context import CoreContext
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, Plan, RequestPlan, WriteSet
from coordinator.validation import gathering, results
from coordinator.validation.catalogue import TESTS, Stage, UnknownTest, ValidationTest, chosen
from coordinator.validation.course import Answers, Course, Step, course, leaving
from coordinator.validation.facts import Facts
from coordinator.validation.results import Data
from coordinator.validation.words import canceled
from protocol.messages import Measure, Measured
from protocol.messages.validations import Found, TryDisks
from protocol.names import ClusterId, Incarnation, NodeName

KEPT = 20
"""How many of the newest validations are retained."""


@dataclass(frozen=True, slots=True)
class Begin(RequestPlan):
    """Check the request and write the validation's row, before any task is sent."""

    request: RequestId
    body: ValidateNodes

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if core_state.validating is not None:
            number = core_state.validating["validation"]
            message = f"Validation {number} is running: wait for it to end, or cancel it."
            return Declined(409, "validation-runs", message)
        nodes = gathering.nodes_of(core_state, self.body.nodes)
        if isinstance(nodes, Declined):
            return nodes
        try:
            if not chosen(self.body.include, self.body.ignore):
                message = "No tests are selected: include more or ignore fewer."
                return Declined(422, "no-tests", message)
        except UnknownTest as error:
            return Declined(422, "unknown-test", str(error))
        known = core_state.cache.validations
        number = max(known, default=0) + 1
        row = results.begun(number, self.body.report, nodes, core_state.wall, int(core_state.term))
        older = sorted(known)[: max(0, len(known) + 1 - KEPT)]
        return WriteSet(
            puts=((validation_key(number), row),), deletes=tuple(map(validation_key, older))
        )


@dataclass(frozen=True, slots=True)
class Cancel(RequestPlan):
    request: RequestId
    validation: int

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        now = core_state.validating
        if now is None or now["validation"] != self.validation:
            message = f"Validation {self.validation} is not running."
            return Declined(409, "not-running", message)
        return WriteSet()


@dataclass(frozen=True, slots=True)
class Keep(InternalPlan):
    """Store the results of a finished validation."""

    validation: int

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.validating
        if row is None or row["validation"] != self.validation:
            return None
        log_entry = entries.nodes_validated(tuple(row["nodes"]), row["report"], row["result"])
        return WriteSet(puts=((validation_key(self.validation), row),), log_entries=(log_entry,))


def validation_plan(request: RequestId, body: Request) -> Plan | None:
    """Return the plan for a validation request, or None for any other request."""
    match body:
        case ValidateNodes():
            return Begin(request, body)
        case CancelValidation(validation):
            return Cancel(request, validation)
    return None


@dataclass(slots=True)
class Running:
    """The state of the running validation. `pending` maps unanswered request ids to nodes."""

    facts: Facts
    wanted: frozenset[str]
    course: Course
    step_at: float
    step: Step | None = None
    asked: dict[int, tuple[NodeName, Incarnation]] = field(default_factory=dict)
    answers: dict[NodeName, Found] = field(default_factory=dict)
    until: float = 0.0
    judged: dict[str, Data] = field(default_factory=dict)


class Validations:
    """Runs one validation at a time, because it needs exclusive use of the disks."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._now: Running | None = None
        self._questions = 0

    # ---- Operator requests

    def begin(self, plan: Begin) -> None:
        """Start a validation whose row has been written."""
        state = self._context.state
        number = max(state.cache.validations)
        row = state.cache.validations[number].data
        wanted = chosen(plan.body.include, plan.body.ignore)
        facts = gathering.gather(state, tuple(map(NodeName, row["nodes"])))
        last = max(test.stage for test in TESTS if test.name in wanted)
        state.validating = {**row, "total": len(wanted)}
        self._now = Running(facts, wanted, course(facts, last), state.wall)
        self._context.answer(plan.request, Accepted({"validation": number}))
        self._go_on(None)

    def cancel(self, plan: Cancel) -> None:
        now = self._now
        self._context.answer(plan.request, Accepted({"validation": plan.validation}))
        if now is not None:
            now.course.close()
            if now.step is not None and now.step.stage is Stage.TRY:
                self._ask(now, leaving(now.facts))  # the answers are not awaited
            self._judge(now, None, is_canceled=True)
            self._end(now, validation_row.CANCELED)

    def give_up(self) -> None:
        """Drop the running validation, because this coordinator lost leadership."""
        self._now, self._context.state.validating = None, None

    # ---- Answers from nodes

    def told(self, agent: Agent, message: Measured) -> None:
        now = self._now
        asked = None if now is None else now.asked.get(message.request)
        is_mine = message.term == self._context.state.term
        if now is None or not is_mine or asked != (agent.node, agent.incarnation):
            return  # for another validation or leader, or late
        del now.asked[message.request]
        now.answers[agent.node] = message.found
        if not now.asked:
            self._go_on(now.answers)

    def tick(self) -> None:
        """Stop waiting for nodes that timed out, disconnected or restarted."""
        now, state = self._now, self._context.state
        if now is None or now.step is None:
            return
        for request, (node, incarnation) in list(now.asked.items()):
            agent = state.agents.at(node)
            if state.now >= now.until or agent is None or agent.incarnation != incarnation:
                del now.asked[request]
        if not now.asked:
            self._go_on(now.answers)

    # ---- Steps

    def _go_on(self, answers: Answers | None) -> None:
        """Start the next step, and evaluate the tests whose measurements are complete."""
        now, state = self._now, self._context.state
        assert now is not None, "only a running validation can advance"
        assert state.validating is not None, "a running validation has a status"
        now.facts.in_use = gathering.in_use(state)
        while True:
            try:
                step = next(now.course) if answers is None else now.course.send(answers)
            except StopIteration:
                self._judge(now, None)
                self._end(now, validation_row.COMPLETED)
                return
            if now.step is not None and step.stage > now.step.stage:
                self._judge(now, step.stage)
            now.step, now.answers, answers = step, {}, {}
            state.validating = {
                **state.validating,
                "doing": step.doing,
                "tests": list(now.judged.values()),
            }
            self._ask(now, step)
            if now.asked:
                return

    def _ask(self, now: Running, step: Step) -> None:
        context, state = self._context, self._context.state
        now.until = state.now + step.timeout_s
        for node, task in sorted(step.tasks.items()):
            agent = state.agents.at(node)
            if agent is None or (isinstance(task, TryDisks) and not task.trials):
                continue
            self._questions += 1
            now.asked[self._questions] = (node, agent.incarnation)
            cluster = context.cluster if agent.welcomed else ClusterId("")
            context.send(
                agent, Measure(cluster, state.term, agent.incarnation, self._questions, task)
            )

    def _judge(self, now: Running, before: Stage | None, is_canceled: bool = False) -> None:
        """Evaluate the remaining selected tests of the stages before `before`, or all of them for
        None.
        """
        at = self._context.state.wall
        for test in TESTS:
            if test.name not in now.wanted or test.name in now.judged:
                continue
            if before is None or test.stage < before:
                now.judged[test.name] = self._result(now, test, at, is_canceled)
        now.step_at = at

    def _result(self, now: Running, test: ValidationTest, at: float, is_canceled: bool) -> Data:
        finding = (
            canceled("An operator cancelled the validation.")
            if is_canceled
            else test.judge(now.facts)
        )
        return results.result(test, finding, now.step_at, at)

    def _end(self, now: Running, state: str) -> None:
        core_state = self._context.state
        assert core_state.validating is not None, "a validation has a status until it is stored"
        self._now = None
        core_state.validating = results.ended(
            core_state.validating, state, now.judged, core_state.wall
        )
        self._context.writer.put(Keep(core_state.validating["validation"]))

    def kept(self) -> None:
        """Allow the next validation, now that this one is stored."""
        self._context.state.validating = None
