"""Tries a witness that is to replace the cluster's."""

import asyncio
from collections.abc import Callable
from functools import partial
from pathlib import Path

from agent.events import QueryAnswered
from agent.witness.io.blocking_runner import BlockingRunner
from agent.witness.io.folder import OPERATION_TIMEOUT_S, WitnessFolder
from agent.witness.io.locator import WitnessLocator
from agent.witness.probe import answer, answer_read
from protocol.errors import ClusterError
from protocol.messages import ProbeWitness


def start_probe(
    order: ProbeWitness, locator: WitnessLocator, feed: Callable[[QueryAnswered], None]
) -> None:
    """Each probe has its own runner, so that one that hangs delays neither votes nor the next."""
    loop = asyncio.get_running_loop()
    runner = BlockingRunner(
        feed,
        loop.call_later,
        loop.call_soon_threadsafe,
        execute=partial(probe, locator),
        make_failure=answer,
        timeout_s=OPERATION_TIMEOUT_S,
        name="witness-probe",
    )
    runner.submit(order)


def probe(locator: WitnessLocator, order: ProbeWitness) -> QueryAnswered:
    """A disk is only read, because a write needs its reservation."""
    try:
        store = locator.records(Path(order.witness.path))
        _, record = store.read()
        if isinstance(store, WitnessFolder):
            store.check_writable()
    except Exception as error:  # the coordinator waits for a result, whatever went wrong
        return answer(order, str(error) if isinstance(error, ClusterError) else repr(error))
    return answer_read(order, record)
