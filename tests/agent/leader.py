"""Helpers that play the coordinator: send messages to an agent core and collect its replies."""

from agent.actions import SendHeartbeat, SendToCoordinator
from agent.core import AgentCore
from agent.events import HeartbeatReceived, LinkUp, MessageReceived, VmCreated
from protocol.messages import (
    Heartbeat,
    HeartbeatAnswer,
    Migrate,
    ProposeView,
    Reserve,
    StartVm,
    ToAgent,
    ViewAcked,
    Welcome,
)
from protocol.names import AttemptId, Epoch, NodeName, Term, Verify, View, ViewNumber, VmName
from tests.agent.builders import (
    CLUSTER,
    CSV,
    LAN,
    SPEC,
    TERM,
    TIMING,
    VM,
    agent,
    incarnation_of,
    member,
    view,
)

ABC = view(1, member("a"), member("b"), member("c"))
A1, E1 = AttemptId(1), Epoch(1)


def welcome(core: AgentCore, now: float = 0.0, term: Term = TERM) -> list[object]:
    core.handle(LinkUp(), now)
    return [*deliver(core, Welcome(CLUSTER, term, core.incarnation, TIMING), now)]


def deliver(core: AgentCore, message: ToAgent, now: float = 0.0) -> list[object]:
    return [*core.handle(MessageReceived(message), now)]


def sent_messages(actions: list[object]) -> list[object]:
    return [action.message for action in actions if isinstance(action, SendToCoordinator)]


def member_agent(name: str = "a", now_in: View = ABC) -> AgentCore:
    core = agent(name)
    welcome(core)
    assert any(isinstance(m, ViewAcked) for m in sent_messages(propose(core, now_in)))
    return core


def propose(core: AgentCore, proposed: View, now: float = 0.0, term: Term = TERM) -> list[object]:
    return deliver(core, ProposeView(CLUSTER, term, proposed), now)


def beat(sender: str, to: str, seq: int = 1, number: int = 1) -> HeartbeatReceived:
    message = Heartbeat(
        CLUSTER,
        NodeName(sender),
        incarnation_of(sender, number),
        NodeName(to),
        seq,
        True,
        ViewNumber(1),
    )
    return HeartbeatReceived(LAN, message)


def lease_grant_in(actions: list[object]) -> float:
    (send,) = actions
    assert isinstance(send, SendHeartbeat)
    assert isinstance(send.message, HeartbeatAnswer)
    return send.message.grant_s


def start(core: AgentCore, epoch: int = 1) -> StartVm:
    return StartVm(CLUSTER, TERM, core.incarnation, VM, Epoch(epoch), SPEC)


def running(core: AgentCore) -> AgentCore:
    deliver(core, start(core))
    core.handle(VmCreated(VM), 0.0)
    return core


def reserve(core: AgentCore, attempt: int = 1, vm: VmName = VM, epoch: Epoch = E1) -> Reserve:
    return Reserve(
        CLUSTER,
        TERM,
        core.incarnation,
        AttemptId(attempt),
        vm,
        epoch,
        SPEC,
        member("b"),
        "token",
        Verify.OFF,
    )


def migrate(core: AgentCore, policy: str = "2008r2", epoch: Epoch = E1) -> Migrate:
    return Migrate(
        CLUSTER,
        TERM,
        core.incarnation,
        A1,
        VM,
        epoch,
        member("b"),
        (CSV, LAN),
        "token",
        Verify.OFF,
        policy,
    )
