from dataclasses import replace

import pytest

from coordinator.actions import PublishProgress, Send
from coordinator.migration.attempts import Abort, Close, Commit
from coordinator.migration.machine import Closed, Reconciling, Reserving, Settled, Transferring
from coordinator.migration.orchestrator import Orchestrator
from coordinator.storage.vm.group_disks import HandOverDisks
from coordinator.store.disk_rows import DiskRow, DiskState, disk_key
from coordinator.store.rows import vm_key
from coordinator.txn.context import CoreContext
from coordinator.txn.writer import Plan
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
from tests.coordinator.stage import LAB, SQL, A, Stage, life

Said = Reserved | Progress | CommitRequest | AttemptAbandoned | Ended
FIRST = AttemptId(1)
ROUND = RoundRecord(0, 100, 1, 400_000, 0.1, 7)
MIGRATION = NetworkName("migration")


class Led:
    """An orchestrator on a stage, with one attempt to migrate sql01 from a to b."""

    def __init__(self) -> None:
        self.stage = Stage()
        self.stage.vm()
        self.row = self.stage.attempt()
        self.desk = CoreContext(self.stage.state)
        self.conductor = Orchestrator(self.desk)

    def opened(self) -> "Led":
        self.conductor.on_opened(self.row)
        return self

    def travelling(self) -> "Led":
        self.opened()
        self.says("b", Reserved(*self.head("b"), FIRST, SQL, Epoch(1)))
        self.plans(), self.orders()
        return self

    def head(self, node: str, number: int = 1) -> tuple[ClusterId, Term, Incarnation]:
        return LAB, Term(3), life(node, number)

    def says(self, node: str, message: Said) -> None:
        self.conductor.on_message(self.stage.agent(node), message)

    def consents(self, node: str = "a", epoch: int = 1) -> None:
        self.says(node, CommitRequest(*self.head(node), FIRST, SQL, Epoch(epoch)))

    def plans(self) -> list[Plan]:
        return [plan for plan, _ in self.desk.writer.clear()]

    def orders(self) -> list[ToAgent]:
        sent = [action.message for action in self.desk.actions if isinstance(action, Send)]
        self.desk.actions.clear()
        return sent

    @property
    def state(self) -> object:
        return self.conductor.attempts[FIRST].state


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
    travel, rates = MigrationOptions(streams=2, rate_bytes_per_s=10**8), ((MIGRATION, 10**7),)
    led.row = led.stage.attempt(travel=travel, rates=rates)
    led.opened()
    (reserve,) = led.orders()
    led.says("b", Reserved(*led.head("b"), FIRST, SQL, Epoch(1)))
    (migrate,) = led.orders()

    assert isinstance(reserve, Reserve)
    assert isinstance(migrate, Migrate)
    assert (migrate.options, migrate.rates) == (travel, rates)
    assert (migrate.rate_on(MIGRATION), migrate.rate_on(NetworkName("csv"))) == (10**7, 10**8)
    assert (reserve.max_concurrent, migrate.max_concurrent) == (1, 1)


@pytest.mark.parametrize("stranger", ["c", "a2", "b2"])
def test_messages_from_non_participants_are_ignored(stranger: str) -> None:
    led = Led().travelling()
    node, number = stranger[0], int(stranger[1:] or 1)
    if number > 1:
        led.stage.connect(node, number)
    head = led.head(node, number)
    gave_up = AttemptAbandoned(*head, FIRST, SQL, Epoch(1), True, Step.ROUND, "x")

    led.says(node, gave_up)
    led.consents(node)
    assert (led.state, led.plans(), led.orders()) == (Transferring(), [], [])


def test_commit_request_is_accepted_only_from_source_at_attempt_epoch() -> None:
    led = Led().travelling()
    led.consents("b")
    led.consents("a", epoch=2)
    assert led.plans() == []

    led.consents()
    assert led.plans() == [Commit(FIRST)]
    assert led.orders() == [], "nobody is told before it is written"


@pytest.mark.parametrize("plan", [Commit(FIRST), Abort(FIRST, "the link broke")])
def test_switchover_lasts_from_stop_decision_until_decision_is_written(plan: Plan) -> None:
    led = Led().travelling()
    for step in (Step.FIRST_ROUND, Step.ROUND, Step.STOP_DECISION):
        assert not led.conductor.is_in_switchover
        led.says("a", Progress(*led.head("a"), FIRST, step, MIGRATION, 1000, 500, None))
    assert led.conductor.is_in_switchover
    led.consents()
    assert led.conductor.is_in_switchover

    led.stage.write(plan)
    led.conductor.on_decided(FIRST)

    assert not led.conductor.is_in_switchover


def test_progress_messages_update_measurements_without_duplicates() -> None:
    led = Led().travelling()
    progress = Progress(*led.head("a"), FIRST, Step.ROUND, MIGRATION, 1000, 500, ROUND)
    led.says("a", progress)
    led.says("a", progress)

    conducted = led.conductor.attempts[FIRST]
    assert (conducted.measurements.network, conducted.measurements.rounds) == (
        "migration",
        (ROUND,),
    )
    assert (conducted.step, conducted.pages_total, conducted.pages_sent) == (Step.ROUND, 1000, 500)
    assert led.desk.actions.count(PublishProgress(FIRST)) == 2


def test_last_pages_progress_after_commit_request_does_not_rewind_step() -> None:
    led = Led().travelling()
    led.consents()

    led.says("a", Progress(*led.head("a"), FIRST, Step.LAST_PAGES, MIGRATION, 1000, 900, None))

    assert led.conductor.attempts[FIRST].step is Step.COMMIT
    steps = [name for name, _ in led.conductor.attempts[FIRST].measurements.steps]
    assert steps[-2:] == [Step.COMMIT.value, Step.LAST_PAGES.value]


def test_attempt_aborts_when_target_gives_up_or_leaves_view() -> None:
    led = Led().travelling()
    head = led.head("b")
    led.says("b", AttemptAbandoned(*head, FIRST, SQL, Epoch(1), False, Step.ROUND, "no memory"))
    (abort,) = led.plans()
    assert isinstance(abort, Abort)
    assert (abort.reason, abort.cancelled) == ("no memory", False)

    led = Led().travelling()
    led.stage.view("a", "c", number=2)
    led.conductor.check_participants()
    (abort,) = led.plans()
    assert isinstance(abort, Abort)
    assert abort.reason == "target node b was removed from the cluster"


def test_vm_stays_online_after_an_abort_unless_it_has_stopped():
    led = Led().travelling()
    source = led.stage.agent("a")
    source.vms[SQL] = VmReport(SQL, Epoch(1), True, Hold.NONE, 5)
    assert not source.is_online(SQL, Epoch(2))

    led.stage.write(Abort(FIRST, "the link broke"))
    led.conductor.on_decided(FIRST)

    assert source.is_online(SQL, led.stage.state.cache.vms[SQL].epoch)
    assert not source.is_online(SQL, Epoch(3))
    source.on_vm_stopped(SQL, Epoch(1))
    assert not source.is_online(SQL, Epoch(2))


def test_vm_stays_online_after_two_aborts_between_reports():
    source = Led().stage.agent("a")
    source.vms[SQL] = VmReport(SQL, Epoch(1), True, Hold.NONE, 5)

    source.on_migration_aborted(SQL, Epoch(1))
    source.on_migration_aborted(SQL, Epoch(2))
    assert source.is_online(SQL, Epoch(3))

    source.on_migration_aborted(SQL, Epoch(4))  # the VM was restarted at epoch 4
    assert not source.is_online(SQL, Epoch(5))


def test_vm_that_arrived_since_the_last_report_stays_online_after_an_abort():
    source = Led().stage.agent("a")
    source.on_vm_started(SQL, Epoch(2))

    source.on_migration_aborted(SQL, Epoch(2))
    assert source.is_online(SQL, Epoch(3))

    source.on_vm_stopped(SQL, Epoch(2))
    assert not source.is_online(SQL, Epoch(3))


def test_decision_is_resent_until_both_peers_have_ended() -> None:
    led = Led().travelling()
    led.stage.write(Abort(FIRST, "the link broke"))
    led.conductor.on_decided(FIRST)

    told = led.orders()
    assert all(isinstance(order, Decided) for order in told)
    assert [(d.incarnation, d.epoch, d.decision) for d in told if isinstance(d, Decided)] == [
        ("a-1", 2, Decision.ABORTED),
        ("b-1", 2, Decision.ABORTED),
    ]
    led.says("b", Ended(*led.head("b"), FIRST, False, Decision.COMMITTED, ()))
    led.says("b", Ended(*led.head("b"), FIRST, False, Decision.ABORTED, ()))
    led.conductor.tick()
    assert [d.incarnation for d in led.orders() if isinstance(d, Decided)] == ["a-1"]
    assert led.plans() == []

    part = BlackoutPart("resume", 0.004)
    led.says("a", Ended(*led.head("a"), FIRST, True, Decision.ABORTED, (part,)))
    (close,) = led.plans()
    assert isinstance(close, Close)
    assert close.measurements.parts == (part,)


def test_ended_message_from_source_completes_the_record() -> None:
    led = Led().travelling()
    led.stage.write(Commit(FIRST))
    led.conductor.on_decided(FIRST)
    head, parts = led.head("a"), (BlackoutPart("pause", 0.001), BlackoutPart("commit", 0.003))

    ended = Ended(*head, FIRST, True, Decision.COMMITTED, parts, True, (ROUND,), "little left", 0.5)
    led.says("a", ended)
    led.says("b", Ended(*led.head("b"), FIRST, False, Decision.COMMITTED, ()))

    (close,) = led.plans()
    led.stage.write(close)
    row = led.stage.state.cache.attempts[FIRST]
    assert (row.rounds, row.verified, row.reason) == ((ROUND,), True, "little left")
    assert (dict(row.parts), row.waited_s) == ({"pause": 0.001, "commit": 0.003}, 0.5)


def test_postcopy_measurements_are_saved_once_at_next_tick() -> None:
    led = Led().travelling()
    led.stage.write(Commit(FIRST))
    led.conductor.on_decided(FIRST)
    parts = (BlackoutPart("pause", 0.001),)
    pulls = Progress(*led.head("a"), FIRST, Step.PULL, MIGRATION, 1000, 500, ROUND, "", parts)
    led.says("a", pulls)

    led.conductor.tick()
    (keep,) = led.plans()
    led.stage.write(keep)
    assert led.stage.state.cache.attempts[FIRST].rounds == (ROUND,)
    assert led.stage.state.cache.attempts[FIRST].parts == (("pause", 0.001),)
    led.conductor.tick()
    assert led.plans() == [], "once, until there is more to keep"


def test_peer_removed_from_view_counts_as_ended() -> None:
    led = Led().travelling()
    led.stage.view("a", "c", number=2)
    led.stage.write(Abort(FIRST, "node b left"))
    led.conductor.on_decided(FIRST)
    assert led.state == Settled(Decision.ABORTED, target_ended=True)

    led.stage.view("c", number=3)
    led.conductor.check_participants()
    assert [type(plan) for plan in led.plans()] == [Close]


def test_a_commit_that_is_refused_becomes_an_abort() -> None:
    led = Led().travelling()
    led.consents()
    led.plans()
    led.conductor.on_commit_refused(FIRST, "node b, the target, left the membership")

    (abort,) = led.plans()
    assert isinstance(abort, Abort)
    assert "left the membership" in abort.reason


def test_a_target_that_returns_before_it_reserved_is_asked_again() -> None:
    led = Led().opened()
    led.orders()
    led.conductor.on_agent_connected(led.stage.agent("b"))
    assert [type(order) for order in led.orders()] == [Reserve]
    assert isinstance(led.state, Reserving)


def test_a_target_that_does_not_reserve_in_time_ends_the_attempt() -> None:
    led = Led().opened()
    led.stage.state.now += led.stage.state.config.reserve_deadline_s
    led.conductor.tick()
    assert [type(plan) for plan in led.plans()] == [Abort]


def test_new_leader_resumes_open_attempt_after_both_peers_report() -> None:
    led = Led()
    led.conductor.resume_all()
    assert type(led.conductor.attempts[FIRST].state) is Reconciling

    for node, is_source in (("a", True), ("b", False)):
        agent = led.stage.agent(node)
        agent.attempts[FIRST] = AttemptReport(FIRST, SQL, Epoch(1), is_source, Step.ROUND, False)
        led.conductor.on_agent_connected(agent)
    assert led.state == Transferring(has_progress=True)
    assert led.plans() == []


def test_new_leader_resends_stored_decision() -> None:
    led = Led()
    led.stage.attempt(decision=Decision.COMMITTED, outcome=Outcome.COMPLETED)
    led.conductor.resume_all()
    assert led.state == Settled(Decision.COMMITTED)

    led.conductor.tick()
    assert [d.epoch for d in led.orders() if isinstance(d, Decided)] == [2, 2]


def test_an_attempt_that_is_closed_is_forgotten() -> None:
    led = Led().travelling()
    led.conductor.on_closed(FIRST)
    assert led.conductor.attempts == {}
    assert led.desk.actions == [PublishProgress(FIRST)]
    led.consents()
    led.conductor.on_decided(AttemptId(9))
    led.conductor.on_decided(None)
    assert led.plans() == []
    assert Closed() not in [conducted.state for conducted in led.conductor.attempts.values()]


# ---- S10 of a VM with a disk of its own


def with_own_disk(led: Led) -> Led:
    """Put the VM's files on a disk of its own group, online on node a."""
    disk, volume = DiskId("6001"), VolumeName("Cluster Disk 1")
    home = replace(led.stage.state.cache.vms[SQL].spec, home=volume)
    led.stage.put(vm_key(SQL), replace(led.stage.state.cache.vms[SQL], spec=home).data())
    row = DiskRow(disk, 1, 1 << 30, DiskRole.VM, DiskState.ONLINE, A, life("a"), Epoch(2), volume)
    led.stage.put(disk_key(disk), row.data())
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
    led.conductor.tick()
    assert led.plans() == [HandOverDisks(FIRST)]

    led.says(
        "a", AttemptAbandoned(*led.head("a"), FIRST, SQL, Epoch(1), True, Step.STORAGE, "too slow")
    )
    led.conductor.tick()
    assert [type(plan) for plan in led.plans()] == [Abort]


def test_new_leader_resumes_pending_disk_handover() -> None:
    led = with_own_disk(Led())
    led.conductor.resume_all()
    for node, is_source in (("a", True), ("b", False)):
        agent = led.stage.agent(node)
        agent.attempts[FIRST] = AttemptReport(FIRST, SQL, Epoch(1), is_source, Step.STORAGE, False)
        led.conductor.on_agent_connected(agent)
    led.conductor.tick()
    assert led.plans() == [HandOverDisks(FIRST)]
