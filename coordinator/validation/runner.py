"""Runs a validation: sends tasks to the nodes, collects the answers, evaluates the tests and stores
the result.

Measurements are stored only at the end, so they are lost if the leader changes. The next leader
finds a Running row from an older term and does not resume it.
"""

from dataclasses import dataclass, field

from coordinator.connectivity.agents import Agent
from coordinator.eventlog import entries
from coordinator.requests import Accepted, Declined, Request
from coordinator.store import validation_row
from coordinator.store.validation_row import validation_key
from coordinator.txn.component import Component, Subscriptions
from coordinator.txn.context import CoreContext
from coordinator.txn.operation import Operation
from coordinator.txn.pending import Cause, Responses, Waiter
from coordinator.txn.state import CoreState
from coordinator.txn.writer import InternalPlan, WriteSet
from coordinator.validation import gathering, results
from coordinator.validation.catalogue import TESTS, Stage, UnknownTest, ValidationTest, select_tests
from coordinator.validation.facts import Facts
from coordinator.validation.findings import canceled
from coordinator.validation.results import Data
from coordinator.validation.steps import Answers, Step, Steps, cleanup_step, measurement_steps
from protocol.error_codes import ErrorCode
from protocol.messages import Measure, Measured
from protocol.messages.validations import RunDiskTests, ValidationResult
from protocol.names import NodeName

RETAINED_VALIDATIONS = 20
"""How many of the newest validations are retained."""


@dataclass(frozen=True, slots=True)
class ValidateNodes(Request):
    """Validate nodes (Test-Cluster). Naming one cluster member includes all the others.

    Empty `nodes` means all members, or all nodes that wait for a cluster. `include` and `ignore`
    name tests and categories.
    """

    nodes: tuple[NodeName, ...] = ()
    include: tuple[str, ...] = ()
    ignore: tuple[str, ...] = ()
    report: str = ""
    """Name of the report. If empty, it is derived from the time."""


class ValidateNodesPlan(Operation[ValidateNodes]):
    """Check the request and write the validation's row, before any task is sent."""

    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        if core_state.validating is not None:
            number = core_state.validating["validation"]
            message = f"Validation {number} is running: wait for it to end, or cancel it."
            return Declined(ErrorCode.VALIDATION_RUNS, message)
        nodes = gathering.select_nodes(core_state, self.body.nodes)
        if isinstance(nodes, Declined):
            return nodes
        try:
            if not select_tests(self.body.include, self.body.ignore):
                message = "No tests are selected: include more or ignore fewer."
                return Declined(ErrorCode.NO_TESTS, message)
        except UnknownTest as error:
            return Declined(ErrorCode.UNKNOWN_TEST, str(error))
        has_cluster = gathering.has_cluster(core_state, nodes)
        if not select_tests(self.body.include, self.body.ignore, has_cluster):
            message = "The selected tests need a cluster: form one first, or include other tests."
            return Declined(ErrorCode.NO_TESTS, message)
        known = core_state.cache.validations
        number = max(known, default=0) + 1
        row = results.initial_row(
            number, self.body.report, nodes, core_state.wall, int(core_state.term)
        )
        row["begun_clock_step_s"] = core_state.clock_step_s
        older = sorted(known)[: max(0, len(known) + 1 - RETAINED_VALIDATIONS)]
        return WriteSet(
            puts=((validation_key(number), row),), deletes=tuple(map(validation_key, older))
        )


@dataclass(frozen=True, slots=True)
class CancelValidation(Request):
    validation: int


class CancelValidationPlan(Operation[CancelValidation]):
    def prepare(self, core_state: CoreState) -> WriteSet | Declined:
        run = core_state.validating
        if run is None or run["validation"] != self.body.validation:
            message = f"Validation {self.body.validation} is not running."
            return Declined(ErrorCode.NOT_RUNNING, message)
        return WriteSet()


@dataclass(frozen=True, slots=True)
class SaveResults(InternalPlan):
    """Store the results of a finished validation."""

    validation: int

    def prepare(self, core_state: CoreState) -> WriteSet | None:
        row = core_state.validating
        if row is None or row["validation"] != self.validation:
            return None
        log_entry = entries.nodes_validated(tuple(row["nodes"]), row["report"], row["result"])
        return WriteSet(puts=((validation_key(self.validation), row),), log_entries=(log_entry,))


@dataclass(slots=True)
class ValidationRun:
    """The state of the running validation. `pending` has the nodes that have not answered."""

    facts: Facts
    selected: frozenset[str]
    steps: Steps
    step_at: float
    step: Step | None = None
    pending: set[NodeName] = field(default_factory=set)
    answers: dict[NodeName, ValidationResult] = field(default_factory=dict)
    results: dict[str, Data] = field(default_factory=dict)


@dataclass(frozen=True)
class _Task(Waiter):
    run: ValidationRun
    node: NodeName

    needs_link = True

    def give_up(self, cause: Cause) -> Responses:
        self.run.pending.discard(self.node)
        return []


class ValidationRunner(Component):
    """Runs one validation at a time, because it needs exclusive use of the disks."""

    def __init__(self, context: CoreContext) -> None:
        self._context = context
        self._run: ValidationRun | None = None

    def subscribe(self, to: Subscriptions) -> None:
        to.commit(ValidateNodesPlan, self.begin)
        to.commit(CancelValidationPlan, self.cancel)
        to.commit(SaveResults, self.on_saved)
        to.message_from_any_node(Measured, self.on_measured)

    # ---- Operator requests

    def begin(self, plan: ValidateNodesPlan) -> None:
        """Start a validation whose row has been written."""
        state = self._context.state
        number = max(state.cache.validations)
        row = state.cache.validations[number].data
        facts = gathering.gather(state, tuple(map(NodeName, row["nodes"])))
        selected = select_tests(plan.body.include, plan.body.ignore, facts.cluster is not None)
        last = max(test.stage for test in TESTS if test.name in selected)
        state.validating = {**row, "total": len(selected)}
        self._run = ValidationRun(facts, selected, measurement_steps(facts, last), state.wall)
        self._context.answer(plan.request, Accepted({"validation": number}))
        self._advance(None)

    def cancel(self, plan: CancelValidationPlan) -> None:
        run = self._run
        self._context.answer(plan.request, Accepted({"validation": plan.body.validation}))
        if run is not None:
            run.steps.close()
            if run.step is not None and run.step.stage is Stage.TRY:
                self._send_tasks(run, cleanup_step(run.facts))  # the answers are not awaited
            self._evaluate(run, None, is_canceled=True)
            self._end(run, validation_row.CANCELED)

    def on_leadership_lost(self) -> None:
        """Drop the running validation, because this coordinator lost leadership."""
        self._run, self._context.state.validating = None, None

    # ---- Answers from nodes

    def on_measured(self, agent: Agent, message: Measured) -> None:
        if message.term != self._context.state.term:
            return
        if task := self._context.pending.take(_Task, message.request, agent):
            task.run.pending.discard(agent.node)
            task.run.answers[agent.node] = message.result
            self.tick()

    def tick(self) -> None:
        """Go on once every node has answered, timed out or disconnected."""
        run = self._run
        if run is not None and run.step is not None and not run.pending:
            self._advance(run.answers)

    # ---- Steps

    def _advance(self, answers: Answers | None) -> None:
        """Start the next step, and evaluate the tests whose measurements are complete."""
        run, state = self._run, self._context.state
        assert run is not None, "only a running validation can advance"
        assert state.validating is not None, "a running validation has a status"
        run.facts.in_use = gathering.disks_in_use(state)
        while True:
            try:
                step = next(run.steps) if answers is None else run.steps.send(answers)
            except StopIteration:
                self._evaluate(run, None)
                self._end(run, validation_row.COMPLETED)
                return
            if run.step is not None and step.stage > run.step.stage:
                self._evaluate(run, step.stage)
            run.step, run.answers, answers = step, {}, {}
            state.validating = {
                **state.validating,
                "doing": step.description,
                "tests": list(run.results.values()),
            }
            self._send_tasks(run, step)
            if run.pending:
                return

    def _send_tasks(self, run: ValidationRun, step: Step) -> None:
        context, state = self._context, self._context.state
        for node, task in sorted(step.tasks.items()):
            agent = state.agents.by_node(node)
            if agent is None or (isinstance(task, RunDiskTests) and not task.tests):
                continue
            run.pending.add(node)
            number = context.pending.add(_Task(run, node), step.timeout_s, agent)
            context.send(agent, Measure(*context.header(agent), request=number, task=task))

    def _evaluate(
        self, run: ValidationRun, before: Stage | None, is_canceled: bool = False
    ) -> None:
        """Evaluate the remaining selected tests of the stages before `before`, or all of them for
        None.
        """
        at = self._context.state.wall
        for test in TESTS:
            if test.name not in run.selected or test.name in run.results:
                continue
            if before is None or test.stage < before:
                run.results[test.name] = self._result(run, test, at, is_canceled)
        run.step_at = at

    def _result(
        self, run: ValidationRun, test: ValidationTest, at: float, is_canceled: bool
    ) -> Data:
        finding = (
            canceled("An operator cancelled the validation.")
            if is_canceled
            else test.evaluate(run.facts)
        )
        return results.result_data(test, finding, run.step_at, at)

    def _end(self, run: ValidationRun, state: str) -> None:
        core_state = self._context.state
        assert core_state.validating is not None, "a validation has a status until it is stored"
        self._run = None
        core_state.validating = results.final_row(
            core_state.validating,
            state,
            run.results,
            core_state.wall,
            run.facts.cluster is not None,
        )
        core_state.validating["ended_clock_step_s"] = core_state.clock_step_s
        self._context.writer.put(SaveResults(core_state.validating["validation"]))

    def on_saved(self, plan: SaveResults) -> None:
        """Allow the next validation, now that this one is stored."""
        self._context.state.validating = None
