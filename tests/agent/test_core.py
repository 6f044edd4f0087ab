from dataclasses import replace

import pytest

from agent import events
from agent.actions import (
    CloseLink,
    CreateVm,
    DestroyVm,
    Log,
    NodeRecord,
    ObserveGuests,
    Persist,
    SetHolds,
)
from agent.core import AgentCore
from agent.events import (
    GuestObserved,
    LinkDown,
    LinkUp,
    VmCreated,
    VmDestroyed,
    VmDiskLost,
    VmFailed,
)
from agent.membership.restart_wait import evicted_record
from agent.memory.image_cache import ImageCacheChanged
from agent.storage.events import DisksSeen, SeenDisk
from agent.validation import answers
from agent.validation.actions import RunMeasurement
from protocol.disks import (
    NO_EPOCH,
    NO_KEY,
    DiskContent,
    DiskId,
    DiskName,
    DiskRole,
    DiskUse,
    witness_path,
)
from protocol.installation import DEFAULT_INSTALLATION, Installation, Management
from protocol.messages import (
    AttemptAbandoned,
    CachedImage,
    ChangeInstallation,
    FailVm,
    Hello,
    HelloRejected,
    InstallationChanged,
    Measure,
    Ping,
    Pong,
    StopVm,
    UseDisks,
    VmStarted,
    VmStopped,
    Welcome,
)
from protocol.messages.power import GuestHeartbeat, GuestReport
from protocol.messages.validations import (
    CollectInventory,
    DiskTest,
    DiskTestOp,
    DiskTestOutcome,
    HostInventory,
)
from protocol.names import (
    ClusterId,
    Hold,
    Term,
    ViewNumber,
    VmName,
    VoteConfig,
    Witness,
    WitnessKind,
)
from tests.agent.builders import (
    CLUSTER,
    SPEC,
    TERM,
    TIMING,
    VM,
    agent,
    config,
    incarnation_of,
    votes,
)
from tests.agent.leader import (
    E1,
    beat,
    deliver,
    member_agent,
    migrate,
    running,
    sent_messages,
    start,
    welcome,
)
from tests.support.lines import Lines

# ---- the link


def test_hello_on_link_up_reports_identity_term_view_and_votes() -> None:
    core = agent("a", record=NodeRecord(CLUSTER, Term(4), ViewNumber(9), votes("ab")))

    (hello,) = sent_messages([*core.handle(LinkUp(), 1.0)])

    assert isinstance(hello, Hello)
    assert (hello.node, hello.incarnation, hello.cluster) == ("a", "a#1", CLUSTER)
    assert (hello.highest_term, hello.view, hello.votes) == (4, 9, votes("ab"))


def test_hello_reports_prevents_quorum() -> None:
    wary = replace(config("a"), prevents_quorum=True)
    core = AgentCore(wary, NodeRecord(), incarnation_of("a"), 0.0)

    (hello,) = sent_messages([*core.handle(LinkUp(), 0.0)])

    assert isinstance(hello, Hello)
    assert hello.prevents_quorum


def test_unclustered_node_joins_cluster_on_welcome() -> None:
    core = agent("a")

    assert welcome(core) == [Persist(NodeRecord(CLUSTER, TERM, timing=TIMING))]
    assert welcome(core) == [], "nothing new"


def test_newer_term_is_persisted_before_other_actions() -> None:
    core = member_agent()

    actions = welcome(core, term=Term(8))

    assert isinstance(actions[0], Persist)
    assert actions[0].record.highest_term == 8


def test_welcome_with_stale_term_closes_link() -> None:
    core = agent("a", record=NodeRecord(CLUSTER, Term(8)))

    note, close = welcome(core, term=TERM)

    assert isinstance(note, Log)
    assert close == CloseLink("The coordinator's term 7 is stale: this node has seen term 8.")


def test_message_with_stale_term_closes_link_and_later_ones_are_ignored() -> None:
    core = member_agent()

    _, close = deliver(core, Ping(CLUSTER, Term(6), 1))
    assert isinstance(close, CloseLink)
    (note,) = deliver(core, start(core))
    assert isinstance(note, Log), "nothing more is heard on that link"


def test_message_from_other_cluster_closes_link() -> None:
    core = member_agent()

    _, close = deliver(core, Welcome(ClusterId("c2"), Term(9), incarnation_of("a"), TIMING))
    assert close == CloseLink("The coordinator leads cluster c2, but this node belongs to c1.")

    welcome(core)
    _, close = deliver(core, Ping(ClusterId("c2"), TERM, 1))
    assert isinstance(close, CloseLink)


def test_rejected_hello_closes_link() -> None:
    actions = deliver(agent("a"), HelloRejected("Node a is of cluster c2."))

    assert CloseLink("Node a is of cluster c2.") in actions


def test_command_before_welcome_on_new_link_is_ignored() -> None:
    core = member_agent()
    core.handle(LinkDown("reset"), 1.0)
    core.handle(LinkUp(), 1.0)

    (note,) = deliver(core, start(core), 1.0)

    assert isinstance(note, Log)
    assert core.vms.vms == {}


def test_command_for_other_incarnation_is_ignored() -> None:
    core = member_agent()

    (note,) = deliver(core, replace(start(core), incarnation=incarnation_of("a", 2)))

    assert isinstance(note, Log)
    assert core.vms.vms == {}


def test_pong_reports_cached_memory_images() -> None:
    core = running(member_agent())
    images = (CachedImage(VmName("old"), 1 << 20), CachedImage(VmName("new"), 1 << 30))
    core.handle(ImageCacheChanged(images), 0.5)

    (pong,) = sent_messages(deliver(core, Ping(CLUSTER, TERM, 3), 1.0))
    assert isinstance(pong, Pong)
    assert pong.cached_images == images


def test_pong_reports_view_lease_and_vm_status() -> None:
    core = running(member_agent())
    core.handle(GuestObserved(VM, True, 5, 1e6), 0.5)

    pong, observe = deliver(core, Ping(CLUSTER, TERM, 3), 1.0)

    assert observe == ObserveGuests()
    (message,) = sent_messages([pong])
    assert isinstance(message, Pong)
    assert (message.seq, message.view, message.lease_s) == (3, 1, 0.0)
    assert message.routes == ()  # the others have not been missed for long enough
    (report,) = message.vms
    assert (report.vm, report.steps, report.holds) == (VM, 5, Hold.LEASE)


def test_guest_is_reported_without_a_ping_when_it_opens_a_port():
    core = running(member_agent())
    deliver(core, Ping(CLUSTER, TERM, 3), 1.0)
    booting = GuestReport(GuestHeartbeat.OK, "db", ("10.0.1.7",), is_ready=False, ports=(22,))
    ready = replace(booting, is_ready=True, ports=(22, 80))

    def observe(guest):
        return sent_messages(core.handle(GuestObserved(VM, True, 5, 0.0, guest), 1.5))

    assert not observe(booting)
    (pong,) = observe(ready)
    assert pong.delta is None
    assert pong.vms[0].guest == ready
    assert not observe(ready)
    (pong,) = observe(replace(ready, ports=(22, 80, 443)))
    assert pong.vms[0].guest.ports == (22, 80, 443)


def test_guest_is_reported_without_a_ping_when_its_disk_responds_again():
    core = running(member_agent())
    core.handle(events.VmDiskStalled(VM, "its disks are being reopened"), 0.5)
    deliver(core, Ping(CLUSTER, TERM, 3), 1.0)

    (pong,) = sent_messages(core.handle(events.VmDiskRecovered(VM), 1.1))

    assert Hold.FAULT not in pong.vms[0].holds
    assert not sent_messages(core.handle(events.VmDiskRecovered(VM), 1.2))


def test_guest_that_resumes_is_reported_with_its_steps_before_its_first_sample():
    core = running(member_agent())
    core.handle(events.GuestResumed(VM, steps=40), 0.5)

    (pong,) = sent_messages(deliver(core, Ping(CLUSTER, TERM, 3), 1.0))

    assert pong.vms[0].steps == 40


# ---- VMs


def test_start_vm_creates_vm_and_reports_started() -> None:
    core = member_agent()

    (create,) = deliver(core, start(core))
    assert create == CreateVm(VM, E1, SPEC, Hold.NONE)
    assert sent_messages([*core.handle(VmCreated(VM), 0.0)]) == [
        VmStarted(CLUSTER, TERM, incarnation_of("a"), VM, E1)
    ]


def test_failed_vm_is_reported_stopped_with_reason() -> None:
    core = running(member_agent())

    assert sent_messages([*core.handle(VmFailed(VM, "It ended.", cause="a-code"), 0.0)]) == [
        VmStopped(CLUSTER, TERM, incarnation_of("a"), VM, E1, "It ended.", cause="a-code")
    ]


def test_stop_is_confirmed_after_vm_is_destroyed() -> None:
    core = running(member_agent())

    assert deliver(core, StopVm(CLUSTER, TERM, incarnation_of("a"), VM, E1)) == [DestroyVm(VM)]
    assert sent_messages([*core.handle(VmDestroyed(VM), 0.0)]) == [
        VmStopped(CLUSTER, TERM, incarnation_of("a"), VM, E1)
    ]


def test_stop_during_migration_abandons_attempt() -> None:
    core = running(member_agent())
    deliver(core, migrate(core))

    actions = deliver(core, StopVm(CLUSTER, TERM, incarnation_of("a"), VM, E1))

    assert actions[0] == DestroyVm(VM)
    (gave_up,) = sent_messages(actions)
    assert isinstance(gave_up, AttemptAbandoned)
    assert gave_up.reason == "sql01 is being stopped at epoch 1."


def test_fail_vm_destroys_vm_and_reports_failure() -> None:
    core = running(member_agent())

    assert deliver(core, FailVm(CLUSTER, TERM, incarnation_of("a"), VM, E1)) == [DestroyVm(VM)]
    (stopped,) = sent_messages([*core.handle(VmDestroyed(VM), 0.0)])
    assert isinstance(stopped, VmStopped)
    assert stopped.reason == "The coordinator marked it as failed."


def test_fail_vm_is_ignored_during_migration() -> None:
    core = running(member_agent())
    deliver(core, migrate(core))

    (note,) = deliver(core, FailVm(CLUSTER, TERM, incarnation_of("a"), VM, E1))
    assert isinstance(note, Log)
    assert "it is being migrated" in note.text


def test_disk_loss_destroys_vm_and_reports_failure() -> None:
    core = running(member_agent())

    note, destroy = core.handle(VmDiskLost(VM, "The registration was preempted."), 0.0)
    assert isinstance(note, Log)
    assert destroy == DestroyVm(VM)
    (stopped,) = sent_messages([*core.handle(VmDestroyed(VM), 0.0)])
    assert isinstance(stopped, VmStopped)
    assert stopped.reason == "this node lost access to its disk: The registration was preempted."


def test_disk_loss_during_migration_pauses_guest_instead_of_destroying_it() -> None:
    core = running(member_agent())
    deliver(core, migrate(core))

    actions = core.handle(VmDiskLost(VM, "Epoch 1 is over."), 0.0)

    assert DestroyVm(VM) not in actions
    assert SetHolds(VM, E1, Hold.FAULT) in actions


# ---- cost


def test_heartbeat_is_handled_within_a_budget_of_source_lines() -> None:
    """The simulation handles 100 000 of them for a seed."""
    core = member_agent()
    event = beat("b", "a")
    core.handle(event, 1.0)

    with Lines().counted() as lines:
        core.handle(event, 1.0)

    assert 0 < lines.count < 200


# ---- Validation queries

NONE = ClusterId("")
ONE, TWO = DiskId("6001"), DiskId("6002")


def order(cluster: ClusterId = CLUSTER, term: Term = TERM, number: int = 1) -> Measure:
    return Measure(cluster, term, incarnation_of("a", number), 7, CollectInventory())


def taken(core: AgentCore, asked: Measure) -> RunMeasurement:
    (action,) = deliver(core, asked)
    assert isinstance(action, RunMeasurement)
    return action


def seen(disk: DiskId) -> SeenDisk:
    return SeenDisk(disk, 2**26, 512, "", 1, 1, DiskContent.BLANK, "", NO_EPOCH, NO_KEY, 0)


def test_unclustered_node_runs_measurement_without_joining() -> None:
    core = agent("a")
    core.handle(events.LinkUp(), 0.0)

    action = taken(core, order(NONE))

    answer = answers.build_reply(action.order, HostInventory(()))
    assert sent_messages([*core.handle(events.QueryAnswered(answer), 1.0)]) == [answer]
    assert answer.request == 7
    assert core.record == NodeRecord()


@pytest.mark.parametrize("wrong", [order(ClusterId("c2")), order(term=Term(1))])
def test_member_rejects_measurement_from_other_cluster_or_stale_term(wrong: Measure) -> None:
    core = member_agent("a")

    replies = deliver(core, wrong)

    assert any(isinstance(action, CloseLink) for action in replies)
    assert isinstance(taken(member_agent("a"), order()), RunMeasurement)


def test_measurement_for_other_incarnation_is_ignored() -> None:
    (note,) = deliver(member_agent("a"), order(number=2))

    assert isinstance(note, Log)


def test_disk_test_is_refused_on_cluster_disk() -> None:
    core = member_agent("a")
    core.handle(DisksSeen((seen(ONE), seen(TWO))), 1.0)
    use = DiskUse(ONE, DiskName("Cluster Disk 1"), DiskRole.AVAILABLE)
    deliver(core, UseDisks(CLUSTER, TERM, incarnation_of("a"), (use,)))

    action = taken(core, order())

    assert {seen_disk.disk for seen_disk in action.seen} == {ONE, TWO}
    kept_out = answers.refuse_if_in_use(action, DiskTest(ONE, DiskTestOp.RESERVE))
    assert kept_out is not None
    assert (kept_out.outcome, kept_out.reason) == (DiskTestOutcome.FAILED, answers.IN_USE)
    assert answers.refuse_if_in_use(action, DiskTest(TWO, DiskTestOp.RESERVE)) is None


def test_witness_disk_counts_as_in_use_for_validation() -> None:
    core = member_agent("a")
    witness = Witness("w", WitnessKind.DISK, witness_path(TWO))
    core.record = replace(core.record, votes=VoteConfig(1, (), witness=witness))

    assert taken(core, order()).used == {TWO}


# ---- Installation settings

NONE = ClusterId("")
OFF = ((Management.MMC, False),)


def change(cluster: ClusterId = NONE, clustering: bool | None = False) -> ChangeInstallation:
    return ChangeInstallation(cluster, TERM, incarnation_of("a"), 4, clustering, OFF)


def test_installation_change_is_persisted_before_reply() -> None:
    core = agent("a")
    core.handle(events.LinkUp(), 0.0)
    wanted = DEFAULT_INSTALLATION.with_changes(False, dict(OFF))

    persist, tell = deliver(core, change())

    assert persist == Persist(NodeRecord(installation=wanted))
    assert sent_messages([tell]) == [
        InstallationChanged(NONE, TERM, incarnation_of("a"), 4, wanted)
    ]


def test_unchanged_installation_is_not_persisted_again() -> None:
    core = agent("a")
    core.handle(events.LinkUp(), 0.0)
    deliver(core, change())

    assert [type(answer) for answer in sent_messages(deliver(core, change()))] == [
        InstallationChanged
    ]
    assert not any(isinstance(action, Persist) for action in deliver(core, change()))


def test_hello_after_restart_reports_persisted_installation() -> None:
    bare = Installation(clustering=False, managed_by=())
    core = agent("a", 2, NodeRecord(installation=bare))

    (hello,) = sent_messages([*core.handle(events.LinkUp(), 0.0)])

    assert isinstance(hello, Hello)
    assert hello.installation == bare


def test_member_ignores_request_to_remove_clustering_feature() -> None:
    core = member_agent("a")

    (answer,) = sent_messages(deliver(core, change(CLUSTER)))

    assert isinstance(answer, InstallationChanged)
    assert answer.installation == DEFAULT_INSTALLATION.with_changes(None, dict(OFF))


@pytest.mark.parametrize(
    "wrong",
    [change(ClusterId("c2")), ChangeInstallation(CLUSTER, Term(1), incarnation_of("a"), 4, False)],
)
def test_member_rejects_installation_change_from_other_cluster_or_stale_term(
    wrong: ChangeInstallation,
) -> None:
    core = member_agent("a")
    before = core.record

    assert sent_messages(deliver(core, wrong)) == []
    assert core.record == before


def test_eviction_preserves_installation() -> None:
    bare = Installation(managed_by=())

    assert evicted_record(NodeRecord(CLUSTER, TERM, installation=bare)).installation == bare
