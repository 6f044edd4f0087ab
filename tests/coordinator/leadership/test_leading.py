from coordinator.actions import CloseLink, ReadRows, Send, TakeTerm, Transact
from coordinator.events import (
    AgentMessage,
    LinkId,
    RowsRead,
    StoreFailed,
    TermTaken,
    Tick,
    TxnCompleted,
)
from coordinator.membership.forming import FormCluster
from coordinator.requests import Declined, Unknown
from coordinator.store.interface import Indefinite, StaleTerm
from coordinator.vms.lifecycle import StartVm
from coordinator.vms.lifecycle import StopVm as TurnOff
from protocol.messages import Ping, ProposeView, StopVm, Welcome
from protocol.names import Epoch, NodeName, Term, Timing, ViewNumber, VmName
from tests.coordinator.builders import TIMING
from tests.coordinator.driver import World, another, formed, with_vm


def restarted(world: World) -> World:
    """Return a new coordinator on the same store, with no agent connected yet."""
    second = another(world)
    second.begin()
    return second


def test_coordinator_without_cluster_leads_immediately() -> None:
    world = World("ab")
    world.begin()

    assert world.core.leads
    world.connect()
    assert [node["name"] for node in world.core.snapshot().available] == ["a", "b"]


def test_coordinator_does_not_lead_until_a_quorum_has_connected() -> None:
    second = restarted(with_vm(formed("abcde")))
    second.connect("a", "b")

    assert not second.core.leads
    answer = second.ask(StartVm(VmName("sql01")))
    assert isinstance(answer, Declined)
    assert answer.status == 503
    assert "2 votes present, 3 needed" in answer.message
    assert not any(isinstance(action, Transact | Send) for action in second.actions)

    second.connect("c")
    assert second.core.leads


def test_new_leader_exceeds_every_reported_term_and_view() -> None:
    world = formed("abc")
    second = another(world)
    second["b"].term = Term(40)
    second["b"].highest_view = ViewNumber(17)
    second.begin()
    second.connect()

    assert second.core.leads
    assert second.core.term == 41
    second.after(2)
    view = second.core.snapshot().view
    assert view is not None
    assert view["number"] > 17
    assert view["committed"]


def test_new_leader_raises_stored_epoch_above_reported_one() -> None:
    world = with_vm(formed("abc"))
    second = another(world)
    second["a"].vms = {VmName("sql01"): Epoch(9)}
    second.begin()
    second.connect()
    second.after(5)

    assert second.row("vm/sql01")["epoch"] >= 10
    assert second["a"].vms == {VmName("sql01"): second.row("vm/sql01")["epoch"]}


def test_leader_without_quorum_resigns_and_leads_again_on_reconnect() -> None:
    world = with_vm(formed("abc"))
    term = world.core.term
    world.disconnect("a", "b", "c")
    world.after(7)

    assert not world.core.leads
    assert world["a"].vms == {VmName("sql01"): 1}, "guests run on"
    assert 1177 not in world.events(), "the agents may still reconnect within their leases"
    world.after(5)
    assert 1177 in world.events()

    world.connect()
    assert world.core.leads
    assert world.core.term > term
    world.after(3)
    assert world.vm("sql01")["state"] == "Online"
    assert world.events().count(1177) == 1


def test_a_leader_that_a_quorum_answers_does_not_resign() -> None:
    world = formed("abc")
    world.die("c")
    world.after(60)

    assert world.core.leads
    assert world.core.term == 1


def test_new_cluster_with_short_leases_keeps_its_leader() -> None:
    world = World("abc")
    world.make_all_reachable()
    world.begin()
    world.connect()
    world.after(0.5)
    names = tuple(map(NodeName, "abc"))
    world.ask(FormCluster("test", names, Timing(delay_s=0.02, threshold=5)))

    world.after(2)

    assert world.core.leads
    assert world.core.term == 1
    assert 1177 not in world.events()


def test_superseded_leader_writes_nothing_and_is_deposed() -> None:
    world = with_vm(formed("abc"))
    before = {row.key: row for row in world.store.range("")}
    second = restarted(world)
    after_taking = {row.key: row for row in world.store.range("")}

    answer = world.ask(StartVm(VmName("sql01")))
    world.disconnect("a", "b", "c")
    world.after(30)

    assert world.core.deposed
    assert isinstance(answer, Declined)
    assert answer.status == 409
    again = world.ask(StartVm(VmName("sql01")))
    assert isinstance(again, Declined)
    assert again.status == 503
    now = {row.key: row for row in world.store.range("")}
    assert now == after_taking
    assert {key for key in now if now[key] != before.get(key)} == {"term"}
    assert world.core.wake_at() == float("inf")
    second.connect()
    assert second.core.leads


def test_write_by_superseded_leader_deposes_it_and_returns_503() -> None:
    world = with_vm(formed("abc"))
    restarted(world)

    answer = world.ask(TurnOff(VmName("sql01")))

    assert world.core.deposed
    assert isinstance(answer, Declined)
    assert answer.status == 503
    assert world.row("vm/sql01")["wish"] == "on"
    assert not any(
        isinstance(action, Send) and isinstance(action.message, StopVm) for action in world.actions
    )


def test_leader_takes_new_term_above_higher_reported_term() -> None:
    world = formed("abc")
    world["c"].term = Term(30)
    world.connect("c")
    world.connect()

    assert world.core.leads
    assert world.core.term == 31


def test_failed_store_calls_at_startup_are_retried() -> None:
    world = World("")
    (take,) = world.core.begin(0.0)
    assert isinstance(take, TakeTerm)

    assert world.core.handle(StoreFailed(take.work, "busy"), 1.0) == ()
    (again,) = world.core.handle(Tick(), world.core.wake_at())
    assert isinstance(again, TakeTerm)
    assert again.work != take.work
    assert world.core.handle(TermTaken(take.work, 7), 2.0) == ()
    reads = world.core.handle(TermTaken(again.work, 8), 2.0)
    assert all(isinstance(read, ReadRows) for read in reads)
    first = reads[0]
    assert isinstance(first, ReadRows)
    world.core.handle(StoreFailed(first.work, "busy"), 3.0)
    for read in reads[1:]:
        world.core.handle(RowsRead(read.work, ()), 3.1)
    assert not world.core.is_loaded
    (repeated,) = world.core.handle(Tick(), world.core.wake_at())
    assert repeated.prefix == first.prefix
    world.core.handle(RowsRead(repeated.work, ()), 4.0)
    assert world.core.is_loaded
    assert world.core.leads


def test_term_check_is_retried_after_indefinite_result() -> None:
    world = formed("abc")
    world.disconnect("a", "b", "c")
    world.intercept_txn = lambda action, honest: Indefinite("slow")
    world.after(7)
    checks = [action for action in world.actions if isinstance(action, Transact)][-2:]
    assert all(not check.txn.compares for check in checks)

    world.intercept_txn = None
    world.after(1)
    world.connect()
    assert world.core.leads


def test_stale_term_check_deposes_leader() -> None:
    world = formed("abc")
    world.disconnect("a", "b", "c")
    world.intercept_txn = lambda action, honest: StaleTerm(9)
    world.after(7)

    assert world.core.deposed


def test_resigning_answers_pending_requests_with_unknown_outcome() -> None:
    world = World("ab")
    world.begin()
    world.connect()
    for name in "ab":
        world[name].acks = False
    world.ask(FormCluster("test", (NodeName("a"), NodeName("b"))))
    world.disconnect("a", "b")
    world.after(7)

    assert isinstance(world.answers[1], Unknown)


def test_deposed_coordinator_closes_new_links() -> None:
    world = formed("a")
    world.store.take_term(1, "c2")
    world.ask(StartVm(VmName("x")))
    world.disconnect("a")
    world.after(7)
    assert world.core.deposed

    actions = world.core.handle(AgentMessage(LinkId(99), world["a"].hello()), world.now)

    assert [type(action) for action in actions] == [CloseLink]


def test_welcome_is_first_message_on_every_link() -> None:
    world = with_vm(formed("abc"))
    sent: dict[LinkId, list[type]] = {}
    for action in world.actions:
        if isinstance(action, Send):
            sent.setdefault(action.link, []).append(type(action.message))

    assert all(messages[0] is Welcome for messages in sent.values())
    assert all(ProposeView in messages and Ping in messages for messages in sent.values())


def test_transaction_result_is_ignored_while_not_leading() -> None:
    world = World("")
    (take,) = world.core.begin(0.0)
    assert isinstance(take, TakeTerm)

    assert world.core.handle(TxnCompleted(take.work, Indefinite("?")), 1.0) == ()


def test_idle_leader_detects_newer_term() -> None:
    world = formed("abc")
    world.store.take_term(1, "c2")
    world.after(TIMING.grant_s + 1)

    assert world.core.deposed
    assert world.links == {}, "its agents are free to call the other"


def test_coordinator_awaiting_quorum_detects_newer_term() -> None:
    second = restarted(formed("abc"))
    second.connect("a")
    second.store.take_term(1, "c3")
    second.after(TIMING.grant_s + 1)

    assert second.core.deposed
    assert second.links == {}


def test_coordinator_awaiting_quorum_keeps_its_term() -> None:
    second = restarted(formed("abc"))
    second.connect("a")
    second.after(60)
    assert not second.core.leads

    second.connect("b")
    assert second.core.leads
    assert second.core.term == 2
