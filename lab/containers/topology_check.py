"""The program of the container that makes `docker compose up --wait` fail for an unapplied edit.

The lab has to keep running, because the remedies are commands. So no other container can exit, and
Docker calls none unhealthy before its start period is over.
"""

import asyncio
import math
import sys
from pathlib import Path

from lab.common.polling import Poll
from lab.containers import console_socket, readiness
from lab.deploy.applied import not_applied
from lab.deploy.shared_folder import FOLDER


async def refusal(folder: Path) -> str | None:
    """Wait until the console has applied what it can. Return the message for the rest, if any."""
    async for _ in Poll(math.inf, readiness.POLL_INTERVAL_S):
        if await console_socket.until_ready(folder):
            break
    problems = "".join(f"\n  {problem}" for problem in not_applied(folder))
    return (
        f"hvlab: the lab runs, but these changes were not applied:{problems}" if problems else None
    )


def main() -> None:
    if message := asyncio.run(refusal(FOLDER)):
        sys.exit(message)
    readiness.MARKER.touch()
    readiness.wait_to_be_stopped()


if __name__ == "__main__":
    main()
