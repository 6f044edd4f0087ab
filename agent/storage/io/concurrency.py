"""Runs independent storage requests together, so that they share their round trips."""

import asyncio
from collections.abc import Awaitable, Iterable
from itertools import islice
from typing import TypeVar, cast

from agent.storage.errors import Conflict, PathLost

T = TypeVar("T")

REQUESTS_MAX = 32


async def complete_all(requests: Iterable[Awaitable[T]]) -> list[T]:
    """Return the results in order, or raise an error once no request is running.

    An error cancels nothing, because a cancelled iSCSI command ends its session. For more than
    `REQUESTS_MAX` requests, pass a generator: those after an error are then never created.
    """
    remaining = iter(requests)
    results: list[T] = []
    while batch := list(islice(remaining, REQUESTS_MAX)):
        if len(batch) == 1:  # the common case needs no task
            results.append(await batch[0])
            continue
        outcomes = await asyncio.gather(*batch, return_exceptions=True)
        errors = [outcome for outcome in outcomes if isinstance(outcome, BaseException)]
        if errors:
            # The caller must learn of a write that may still arrive, and of a lost key.
            lost = [error for error in errors if isinstance(error, PathLost | Conflict)]
            raise (lost or errors)[0]
        results += cast(list[T], outcomes)
    return results
