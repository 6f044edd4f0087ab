"""The I/O driver executes the core's actions and feeds events back to it."""

import asyncio
from typing import Any

import pytest
import structlog

from coordinator.io.driver import UNSENT_MESSAGES_MAX
from coordinator.store.interface import Result, Txn
from protocol.errors import StoreError, StoreIndefinite
from protocol.io.link import open_link
from protocol.messages import Ping, Welcome
from protocol.names import ClusterId, Term
from tests.coordinator.io.scripted import WAIT_TIMEOUT_S, ScriptedAgent, coordinator
from tests.coordinator.store.instant_store import InstantStore


class Shaky(InstantStore):
    """A store that fails or returns an unknown outcome for chosen calls."""

    def __init__(self, *troubles: Exception | None, lost: bool = False) -> None:
        super().__init__()
        self.troubles = list(troubles)
        self.lost = lost
        self.sent: list[Txn] = []

    async def transact(self, txn: Txn) -> Result:
        self.sent.append(txn)
        trouble = self.troubles.pop(0) if self.troubles else None
        if trouble is None:
            return await super().transact(txn)
        if not self.lost:
            await super().transact(txn)
        raise trouble

    async def take_term(self, at_least: int, leader: str) -> int:
        if self.troubles and isinstance(self.troubles[0], StoreError):
            raise self.troubles.pop(0)  # type: ignore[misc]
        return await super().take_term(at_least, leader)


@pytest.mark.parametrize("lost", [True, False])
@pytest.mark.parametrize("trouble", [StoreIndefinite("no answer"), StoreError("disk full")])
async def test_failed_or_indefinite_transaction_is_retried_unchanged(
    trouble: Exception, lost: bool
) -> None:
    store = Shaky(lost=lost)
    async with coordinator(store) as bench:
        await bench.form(ScriptedAgent("node1"))
        first = len(store.sent)
        store.troubles = [trouble]

        status, _ = await bench.post("/vms", name="sql01", memory=4096, start=False)

        assert status == 201
        assert store.sent[first] == store.sent[first + 1]
        assert [vm["name"] for vm in await bench.get("/vms")] == ["sql01"]


async def test_take_term_is_retried_after_store_error() -> None:
    async with coordinator(Shaky(StoreError("busy"))) as bench:
        assert (await bench.until("/status", leader="here"))["term"] >= 1


async def test_disconnected_agent_is_detected_and_welcomed_on_reconnect() -> None:
    async with coordinator() as bench:
        agent = ScriptedAgent("node1")
        await bench.form(agent)
        assert agent.link is not None
        await agent.link.close()
        while (await bench.get("/nodes"))[0]["connected"]:
            pass

        await bench.join(agent)

        assert sum(isinstance(message, Welcome) for message in agent.received) == 2


async def test_a_second_link_of_a_node_ends_the_first() -> None:
    async with coordinator() as bench:
        agent = ScriptedAgent("node1")
        await bench.join(agent)
        first = agent
        again = ScriptedAgent("node1")
        bench.group.create_task(again.live(*bench.control))

        async with asyncio.timeout(WAIT_TIMEOUT_S):
            await first.closed.wait()

        assert (await bench.get("/status"))["available"] == ["node1"]


async def test_agent_sending_coordinator_message_is_disconnected() -> None:
    async with coordinator() as bench:
        async with await open_link(*bench.control) as link:
            await link.send(Ping(ClusterId("lab"), Term(1), 1))

            async with asyncio.timeout(WAIT_TIMEOUT_S):
                assert [message async for message in link] == []

        assert (await bench.get("/status"))["available"] == []


async def test_agent_with_full_outbox_is_disconnected() -> None:
    async with coordinator() as bench:
        await bench.form(ScriptedAgent("node1"))
        outbox = next(iter(bench.driver._outboxes))
        ping = Ping(ClusterId("lab" * 1000), Term(1), 1)

        while len(bench.driver._outboxes[outbox]) <= UNSENT_MESSAGES_MAX:
            bench.driver._send(outbox, ping)

        async with asyncio.timeout(WAIT_TIMEOUT_S):
            while bench.driver._outboxes:
                await bench.get("/nodes")
        assert not (await bench.get("/nodes"))[0]["connected"]


async def test_an_error_of_the_core_ends_the_driver() -> None:
    with pytest.raises(BaseExceptionGroup) as caught:
        async with coordinator() as bench:

            def contradict(*_: Any) -> Any:
                raise AssertionError("two leaders")

            bench.driver.core.handle = contradict  # type: ignore[assignment,method-assign]
            status, body = await bench.post("/nodes", node="node1")
            assert (status, body["error"]["code"]) == (500, "internal")
            await asyncio.Event().wait()

    assert caught.value.subgroup(AssertionError) is not None


async def test_unencodable_message_closes_only_its_link() -> None:
    async with coordinator() as bench:
        # With two nodes, the loss of one would end quorum, and so close the other link too.
        agents = [ScriptedAgent(f"node{number}") for number in (1, 2, 3)]
        await bench.form(*agents)
        outbox = next(iter(bench.driver._outboxes))
        too_long = Ping(ClusterId("x" * 10_000), Term(1), 1)

        with structlog.testing.capture_logs() as lines:
            bench.driver._send(outbox, too_long)
            async with asyncio.timeout(WAIT_TIMEOUT_S):
                while not any(agent.closed.is_set() for agent in agents):
                    await bench.get("/nodes")

        assert "message-not-sendable" in [line["event"] for line in lines]
        assert sum(agent.closed.is_set() for agent in agents) == 1
        assert (await bench.get("/status"))["leader"] == "here"
