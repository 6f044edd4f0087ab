from dataclasses import replace

import pytest

from coordinator.actions import PublishProgress, Send
from coordinator.migration.attempts import Abort, Close, Commit, Measurements
from coordinator.migration.machine import Closed, Reconciling, Reserving, Settled, Transferring
from coordinator.migration.orchestrator import Orchestrator
from coordinator.storage.vm.group_disks import HandOverDisks
from coordinator.store.disk_rows import DiskRow, DiskState, disk_key
from coordinator.store.rows import vm_key
from coordinator.txn.context import CoreContext
from coordinator.txn.writer import Plan
from coordinator.vms.reconciler import VmReconciler
from protocol.disks import DiskId, DiskRole
from protocol.messages import (
    AttemptAbandoned,
    AttemptReport,
    BlackoutPart,
    CommitRequest,
    Decided,
    Ended,
    Migrate,
    Progress,
    Reserve,
    Reserved,
    RoundRecord,
    ToAgent,
    VmReport,
)
from protocol.migration_options import MigrationOptions
from protocol.names import (
    AttemptId,
    ClusterId,
    Decision,
    Epoch,
    Hold,
    Incarnation,
    NetworkName,
    Outcome,
    Step,
    Term,
    VolumeName,
)
from tests.coordinator.plan_harness import LAB, SQL, A, PlanHarness, incarnation_of

Said = Reserved | Progress | CommitRequest | AttemptAbandoned | Ended
FIRST = AttemptId(1)
ROUND = RoundRecord(0, 100, 1, 400_000, 0.1, 7)
MIGRATION = NetworkName("migration")


class Led:
    """An orchestrator on a stage, with one attempt to migrate sql01 from a to b."""

    def __init__(self) -> None:
        self.harness = PlanHarness()
        self.harness.vm()
        self.row = self.harness.attempt()
        self.context = CoreContext(self.harness.state)
        self.orchestrator = Orchestrator(self.context, VmReconciler(self.context))

    def opened(self) -> "Led":
        self.orchestrator.on_opened(self.row)
        return self

    def travelling(self) -> "Led":
        self.opened()
        self.says("b", Reserved(*self.head("b"), FIRST, SQL, Epoch(1)))
        self.plans(), self.orders()
        return self

    def head(self, node: str, number: int = 1) -> tuple[ClusterId, Term, Incarnation]:
        return LAB, Term(3), incarnation_of(node, number)

    def says(self, node: str, message: Said) -> None:
        self.orchestrator.on_message(self.harness.agent(node), message)

    def requests_commit(self, node: str = "a", epoch: int = 1) -> None:
        self.says(node, CommitRequest(*self.head(node), FIRST, SQL, Epoch(epoch)))

    def plans(self) -> list[Plan]:
        return [plan for plan, _ in self.context.writer.clear()]

    def orders(self) -> list[ToAgent]:
        sent = [action.message for action in self.context.actions if isinstance(action, Send)]
        self.context.actions.clear()
        return sent

    @property
    def state(self) -> object:
        return self.orchestrator.attempts[FIRST].state


def test_migrate_is_sent_to_source_only_after_target_has_reserved() -> None:
    led = Led().opened()
    (reserve,) = led.orders()
    assert isinstance(reserve, Reserve)
    assert (reserve.incarnation, reserve.source.incarnation) == ("b-1", "a-1")

    led.says("b", Reserved(*led.head("b"), FIRST, SQL, Epoch(1)))
    (migrate,) = led.orders()
    assert isinstance(migrate, Migrate)
    assert (migrate.incarnation, migrate.target.incarnation) == ("a-1", "b-1")
    assert migrate.networks[0] == "migration"
    assert migrate.token == reserve.token


def test_migrate_order_carries_options_and_network_rates() -> None:
    led = Led()
    transfer_options, rates = (
        MigrationOptions(streams=2, rate_bytes_per_s=10**8),
        ((MIGRATION, 10**7),),
    )
    led.row = led.harness.attempt(transfer_options=transfer_options, rates=rates)
    led.opened()
    (reserve,) = led.orders()
    led.says("b", Reserved(*led.head("b"), FIRST, SQL, Epoch(1)))
    (migrate,) = led.orders()

    assert isinstance(reserve, Reserve)
    assert isinstance(migrate, Migrate)
    assert (migrate.options, migrate.rates) == (transfer_options, rates)
    assert (migrate.rate_on(MIGRATION), migrate.rate_on(NetworkName("csv"))) == (10**7, 10**8)
    assert (reserve.max_concurrent, migrate.max_concurrent) == (1, 1)


@pytest.mark.parametrize("stranger", ["c", "a2", "b2"])
def test_messages_from_non_participants_are_ignored(stranger: str) -> None:
    led = Led().travelling()
    node, number = stranger[0], int(stranger[1:] or 1)
    if number > 1:
        led.harness.connect(node, number)
    head = led.head(node, number)
    gave_up = AttemptAbandoned(*head, FIRST, SQL, Epoch(1), True, Step.ROUND, "x")

    led.says(node, gave_up)
    led.requests_commit(node)
    assert (led.state, led.plans(), led.orders()) == (Transferring(), [], [])


def test_commit_request_is_accepted_only_from_source_at_attempt_epoch() -> None:
    led = Led().travelling()
    led.requests_commit("b")
    led.requests_commit("a", epoch=2)
    assert led.plans() == []

    led.requests_commit()
    assert led.plans() == [Commit(FIRST)]
    assert led.orders() == [], "nobody is told before it is written"


@pytest.mark.parametrize("plan", [Commit(FIRST), Abort(FIRST, "the link broke")])
def test_switchover_lasts_from_stop_decision_until_decision_is_written(plan: Plan) -> None:
    led = Led().travelling()
    for step in (Step.FIRST_ROUND, Step.ROUND, Step.STOP_DECISION):
        assert not led.orchestrator.is_in_switchover
        led.says("a", Progress(*led.head("a"), FIRST, step, MIGRATION, 1000, 500, None))
    assert led.orchestrator.is_in_switchover
    led.requests_commit()
    assert led.orchestrator.is_in_switchover

    led.harness.write(plan)
    led.orchestrator.on_decided(FIRST)

    assert not led.orchestrator.is_in_switchover


def test_progress_messages_update_measurements_without_duplicates() -> None:
    led = Led().travelling()
    progress = Progress(*led.head("a"), FIRST, Step.ROUND, MIGRATION, 1000, 500, ROUND)
    led.says("a", progress)
    led.says("a", progress)

    conducted = led.orchestrator.attempts[FIRST]
    assert (conducted.measurements.network, conducted.measurements.rounds) == (
        "migration",
        (ROUND,),
    )
    assert (conducted.step, conducted.pages_total, conducted.pages_sent) == (Step.ROUND, 1000, 500)
    assert led.context.actions.count(PublishProgress(FIRST)) == 2


def test_last_pages_progress_after_commit_request_does_not_rewind_step() -> None:
    led = Led().travelling()
    led.requests_commit()

    led.says("a", Progress(*led.head("a"), FIRST, Step.LAST_PAGES, MIGRATION, 1000, 900, None))

    assert led.orchestrator.attempts[FIRST].step is Step.COMMIT
    steps = [name for name, _ in led.orchestrator.attempts[FIRST].measurements.steps]
    assert steps[-2:] == [Step.COMMIT.value, Step.LAST_PAGES.value]


def test_attempt_aborts_when_target_gives_up_or_leaves_view() -> None:
    led = Led().travelling()
    head = led.head("b")
    led.says("b", AttemptAbandoned(*head, FIRST, SQL, Epoch(1), False, Step.ROUND, "no memory"))
    (abort,) = led.plans()
    assert isinstance(abort, Abort)
    assert (abort.reason, abort.cancelled) == ("no memory", False)

    led = Led().travelling()
    led.harness.view("a", "c", number=2)
    led.orchestrator.check_participants()
    (abort,) = led.plans()
    assert isinstance(abort, Abort)
    assert abort.reason == "target node b was removed from the cluster"


def test_vm_stays_online_after_an_abort_unless_it_has_stopped():
    led = Led().travelling()
    source = led.harness.agent("a")
    source.vms[SQL] = VmReport(SQL, Epoch(1), True, Hold.NONE, 5)
    assert not source.is_online(SQL, Epoch(2))

    led.harness.write(Abort(FIRST, "the link broke"))
    led.orchestrator.on_decided(FIRST)

    assert source.is_online(SQL, led.harness.state.cache.vms[SQL].epoch)
    assert not source.is_online(SQL, Epoch(3))
    source.on_vm_stopped(SQL, Epoch(1))
    assert not source.is_online(SQL, Epoch(2))


def test_vm_stays_online_after_two_aborts_between_reports():
    source = Led().harness.agent("a")
    source.vms[SQL] = VmReport(SQL, Epoch(1), True, Hold.NONE, 5)

    source.on_migration_aborted(SQL, Epoch(1))
    source.on_migration_aborted(SQL, Epoch(2))
    assert source.is_online(SQL, Epoch(3))

    source.on_migration_aborted(SQL, Epoch(4))  # the VM was restarted at epoch 4
    assert not source.is_online(SQL, Epoch(5))


def test_vm_that_arrived_since_the_last_report_stays_online_after_an_abort():
    source = Led().harness.agent("a")
    source.on_vm_started(SQL, Epoch(2))

    source.on_migration_aborted(SQL, Epoch(2))
    assert source.is_online(SQL, Epoch(3))

    source.on_vm_stopped(SQL, Epoch(2))
    assert not source.is_online(SQL, Epoch(3))


def test_decision_is_resent_until_both_peers_have_ended() -> None:
    led = Led().travelling()
    led.harness.write(Abort(FIRST, "the link broke"))
    led.orchestrator.on_decided(FIRST)

    orders = led.orders()
    assert all(isinstance(order, Decided) for order in orders)
    assert [(d.incarnation, d.epoch, d.decision) for d in orders if isinstance(d, Decided)] == [
        ("a-1", 2, Decision.ABORTED),
        ("b-1", 2, Decision.ABORTED),
    ]
    led.says("b", Ended(*led.head("b"), FIRST, False, Decision.COMMITTED, ()))
    led.says("b", Ended(*led.head("b"), FIRST, False, Decision.ABORTED, ()))
    led.orchestrator.tick()
    assert [d.incarnation for d in led.orders() if isinstance(d, Decided)] == ["a-1"]
    assert led.plans() == []

    part = BlackoutPart("resume", 0.004)
    led.says("a", Ended(*led.head("a"), FIRST, True, Decision.ABORTED, (part,)))
    (close,) = led.plans()
    assert isinstance(close, Close)
    assert close.measurements.parts == (part,)


def test_ended_message_from_source_completes_the_record() -> None:
    led = Led().travelling()
    led.harness.write(Commit(FIRST))
    led.orchestrator.on_decided(FIRST)
    head, parts = led.head("a"), (BlackoutPart("pause", 0.001), BlackoutPart("commit", 0.003))

    ended = Ended(*head, FIRST, True, Decision.COMMITTED, parts, True, (ROUND,), "little left", 0.5)
    led.says("a", ended)
    led.says("b", Ended(*led.head("b"), FIRST, False, Decision.COMMITTED, ()))

    (close,) = led.plans()
    led.harness.write(close)
    row = led.harness.state.cache.attempts[FIRST]
    assert (row.rounds, row.verified, row.reason) == ((ROUND,), True, "little left")
    assert (dict(row.parts), row.waited_s) == ({"pause": 0.001, "commit": 0.003}, 0.5)


def test_postcopy_measurements_are_saved_once_at_next_tick() -> None:
    led = Led().travelling()
    led.harness.write(Commit(FIRST))
    led.orchestrator.on_decided(FIRST)
    parts = (BlackoutPart("pause", 0.001),)
    pulls = Progress(*led.head("a"), FIRST, Step.PULL, MIGRATION, 1000, 500, ROUND, "", parts)
    led.says("a", pulls)

    led.orchestrator.tick()
    (keep,) = led.plans()
    led.harness.write(keep)
    assert led.harness.state.cache.attempts[FIRST].rounds == (ROUND,)
    assert led.harness.state.cache.attempts[FIRST].parts == (("pause", 0.001),)
    led.orchestrator.tick()
    assert led.plans() == [], "once, until there is more to keep"


def test_peer_removed_from_view_counts_as_ended() -> None:
    led = Led().travelling()
    led.harness.view("a", "c", number=2)
    led.harness.write(Abort(FIRST, "node b left"))
    led.orchestrator.on_decided(FIRST)
    assert led.state == Settled(Decision.ABORTED, target_ended=True)

    led.harness.view("c", number=3)
    led.orchestrator.check_participants()
    assert [type(plan) for plan in led.plans()] == [Close]


def test_a_commit_that_is_refused_becomes_an_abort() -> None:
    led = Led().travelling()
    led.requests_commit()
    led.plans()
    led.orchestrator.on_commit_refused(FIRST, "node b, the target, left the membership")

    (abort,) = led.plans()
    assert isinstance(abort, Abort)
    assert "left the membership" in abort.reason


def test_a_target_that_returns_before_it_reserved_is_asked_again() -> None:
    led = Led().opened()
    led.orders()
    led.orchestrator.on_agent_connected(led.harness.agent("b"))
    assert [type(order) for order in led.orders()] == [Reserve]
    assert isinstance(led.state, Reserving)


def test_a_target_that_does_not_reserve_in_time_ends_the_attempt() -> None:
    led = Led().opened()
    led.harness.state.now += led.harness.state.config.reserve_deadline_s
    led.orchestrator.tick()
    assert [type(plan) for plan in led.plans()] == [Abort]


def test_new_leader_resumes_open_attempt_after_both_peers_report() -> None:
    led = Led()
    led.orchestrator.resume_all()
    assert type(led.orchestrator.attempts[FIRST].state) is Reconciling

    for node, is_source in (("a", True), ("b", False)):
        agent = led.harness.agent(node)
        agent.attempts[FIRST] = AttemptReport(FIRST, SQL, Epoch(1), is_source, Step.ROUND, False)
        led.orchestrator.on_agent_connected(agent)
    assert led.state == Transferring(has_progress=True)
    assert led.plans() == []


def test_new_leader_resends_stored_decision() -> None:
    led = Led()
    led.harness.attempt(decision=Decision.COMMITTED, outcome=Outcome.COMPLETED)
    led.orchestrator.resume_all()
    assert led.state == Settled(Decision.COMMITTED)

    led.orchestrator.tick()
    assert [d.epoch for d in led.orders() if isinstance(d, Decided)] == [2, 2]


def test_an_attempt_that_is_closed_is_forgotten() -> None:
    led = Led().travelling()
    led.orchestrator.on_closed(Close(FIRST, Measurements()))
    assert led.orchestrator.attempts == {}
    assert led.context.actions == [PublishProgress(FIRST)]
    led.requests_commit()
    led.orchestrator.on_decided(AttemptId(9))
    led.orchestrator.on_decided(None)
    assert led.plans() == []
    assert Closed() not in [conducted.state for conducted in led.orchestrator.attempts.values()]


# ---- S10 of a VM with a disk of its own


def with_own_disk(led: Led) -> Led:
    """Put the VM's files on a disk of its own group, online on node a."""
    disk, volume = DiskId("6001"), VolumeName("Cluster Disk 1")
    home = replace(led.harness.state.cache.vms[SQL].spec, home=volume)
    led.harness.put(vm_key(SQL), replace(led.harness.state.cache.vms[SQL], spec=home).data())
    row = DiskRow(
        disk, 1, 1 << 30, DiskRole.VM, DiskState.ONLINE, A, incarnation_of("a"), Epoch(2), volume
    )
    led.harness.put(disk_key(disk), row.data())
    return led


def at(led: Led, node: str, step: Step) -> None:
    progress = Progress(*led.head(node), FIRST, step, MIGRATION, 1000, 1000, None)
    led.says(node, progress)


def test_group_disk_is_handed_over_at_storage_step_and_not_before() -> None:
    led = with_own_disk(Led()).travelling()
    at(led, "a", Step.LAST_PAGES)
    assert led.plans() == []
    at(led, "a", Step.STORAGE)
    assert led.plans() == [HandOverDisks(FIRST)]


def test_vm_without_group_disk_needs_no_disk_handover() -> None:
    led = Led().travelling()
    at(led, "a", Step.STORAGE)
    assert led.plans() == []


def test_disk_handover_is_retried_until_attempt_ends() -> None:
    led = with_own_disk(Led()).travelling()
    at(led, "a", Step.STORAGE)
    led.plans()
    led.orchestrator.tick()
    assert led.plans() == [HandOverDisks(FIRST)]

    led.says(
        "a", AttemptAbandoned(*led.head("a"), FIRST, SQL, Epoch(1), True, Step.STORAGE, "too slow")
    )
    led.orchestrator.tick()
    assert [type(plan) for plan in led.plans()] == [Abort]


def test_new_leader_resumes_pending_disk_handover() -> None:
    led = with_own_disk(Led())
    led.orchestrator.resume_all()
    for node, is_source in (("a", True), ("b", False)):
        agent = led.harness.agent(node)
        agent.attempts[FIRST] = AttemptReport(FIRST, SQL, Epoch(1), is_source, Step.STORAGE, False)
        led.orchestrator.on_agent_connected(agent)
    led.orchestrator.tick()
    assert led.plans() == [HandOverDisks(FIRST)]


@pytest.mark.parametrize(
    ("of_target", "verified", "event_id"),
    [
        ({"digest": b"same"}, True, 20415),
        ({"digest": b"other"}, False, 9043),
        ({}, None, 20415),
        ({"stop_reason": "The guest failed."}, None, 9042),
    ],
)
def test_final_reports_decide_the_comparison_and_the_event(of_target, verified, event_id):
    led = Led().travelling()
    led.harness.write(Commit(FIRST))
    led.orchestrator.on_decided(FIRST)
    parts = (BlackoutPart("pause", 0.001),)

    led.says("a", Ended(*led.head("a"), FIRST, True, Decision.COMMITTED, parts, digest=b"same"))
    led.says("b", Ended(*led.head("b"), FIRST, False, Decision.COMMITTED, (), **of_target))

    (close,) = led.plans()
    assert [entry.id for entry in close.prepare(led.harness.state).log_entries] == [event_id]
    led.harness.write(close)
    assert led.harness.state.cache.attempts[FIRST].verified is verified
