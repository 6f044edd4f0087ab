"""What can happen in the middle of a command. Assign one to `lab.interruption`."""

from dataclasses import dataclass
from shlex import quote

from lab.common.polling import until
from tests.live.model.driver import POLL_INTERVAL_S, SETTLE_TIMEOUT_S, Interruption, Lab


@dataclass(frozen=True)
class Kill(Interruption):
    """Kill and restart a process."""

    victim: str
    is_fault = True

    async def apply(self, lab: Lab) -> None:
        await lab.require(f"fault kill {self.victim}")
        await lab.require(f"fault restart {self.victim}")
        lab.counts["kills during commands"] += 1


class Cancel(Interruption):
    """Cancel the command's job. The command fails, or succeeds if the job was past its commit."""

    async def apply(self, lab: Lab) -> None:
        for job in await lab.jobs():
            result = await lab.attempt(f"job cancel {quote(job['id'])}")
            lab.counts["jobs cancelled"] += bool(result)


@dataclass(frozen=True)
class CancelMove(Interruption):
    """Cancel a storage move with its own option, which succeeds only before the commit."""

    vm: str

    async def apply(self, lab: Lab) -> None:
        if await lab.attempt(f"vm move-storage {quote(self.vm)} --cancel"):
            before, now = lab.lists.vms[self.vm], (await lab.fetch()).vms[self.vm]
            assert (now.home, now.disks) == (before.home, before.disks), f"{self.vm} has moved"
            lab.counts["jobs cancelled"] += 1


class BackUp(Interruption):
    """Back up the cluster database while it has the command's job."""

    async def apply(self, lab: Lab) -> None:
        await lab.back_up()
        if await lab.jobs():
            lab.backups_with_jobs.append(lab.backups[-1])
            lab.counts["backups during jobs"] += 1


class Evict(Interruption):
    """Kill and evict the node that runs the job. The command must end without that node."""

    is_fault = True

    async def apply(self, lab: Lab) -> None:
        node = next((job["node"] for job in await lab.jobs()), None)
        if not node:
            return

        async def is_down() -> bool | None:
            return node in (await lab.fetch()).nodes_in("Down") or None

        await lab.require(f"fault kill {node}")
        await lab.require("fault slow san --delay 0")
        await until(f"{node} is not Down", is_down, SETTLE_TIMEOUT_S, POLL_INTERVAL_S)
        lab.promises.give_up_states_on(node, lab.lists)
        if await lab.attempt(f"node evict {node} --yes"):
            lab.killed.add(node)
            lab.counts["evictions during jobs"] += 1
        else:
            await lab.require(f"fault restart {node}")
