"""The demo's steps: migrations, failovers, networks, a shared volume and quorum.

```text
            node1    node2    node3    node4
clients                        www01 <---- www01
create      sql01
migrate       ------> sql01
two at once sql01 <----        app01 ----> app01   web01 on node4 is refused
target      sql01 ----> X killed in mid-copy
node        sql01    (back)                 X killed: app01 and web01 start elsewhere
networks                  <---- dns01, mail01, over the management network
volume                                      (back) books
minority                                  | cut off: books starts elsewhere
```
"""

import asyncio
import contextlib
import math
import time
from collections.abc import Awaitable, Callable, Sequence

from cli.render.progress import current_step
from lab.commands.demo import checks
from lab.commands.demo.checks import MID_COPY, Check
from lab.commands.demo.driver import WAIT_S, DemoDriver
from lab.commands.demo.report import Result
from lab.common.polling import until
from lab.deploy.cluster import Data
from lab.deploy.supervisor import kill_node, restart_node
from lab.deploy.worker_probe import workers
from lab.faults.network import LinkFault, Partition
from lab.net.traffic import read_class_traffic
from lab.topology.topology import Topology
from protocol.api.attempts import Attempt
from protocol.names import Step as MigrationStep

MID_COPY_S = 0.05
"""This long after copying is first observed, the first pages are certainly in flight."""

RATE = "300MB/s"
"""At this limit a copy lasts long enough on any machine to overlap another, or to be cut short."""

CLIENTS = 20
SWITCH = "external"
VOLUME_PATH = "/volumes/Volume1"
SLOW_NETWORK = "management"

Step = Callable[["Demo"], Awaitable[tuple[Check, Data]]]


class Demo:
    """One run of the demo. Each step leaves the cluster in the state that the next one needs."""

    def __init__(self, driver: DemoDriver, topology: Topology, results: list[Result]) -> None:
        self.driver, self.topology, self.results = driver, topology, results
        self.refusal: tuple[Check, Data] | None = None
        self._cuts = contextlib.AsyncExitStack()
        """The two steps on networks share a cut, so that the nodes need to detect it only once."""

    async def migrate_under_clients(self) -> tuple[Check, Data]:
        driver = self.driver
        await driver.add_vm("www01", "128MiB", "node4", "service", switch=SWITCH)
        async with driver.clients("www01", CLIENTS) as load:
            await driver.wait_online("www01", steps=0)
            driver.report.detail(f"{CLIENTS} clients send requests over TCP and check every reply")
            (record,) = await driver.follow(await driver.migrate("www01", "node3"))
            arrived = await driver.vm("www01")
            await driver.wait_online("www01", checks.steps_of(arrived))
        driver.report.record(record)
        result = load.result()
        facts = {"record": record, "client_gap_s": result.gap_s(1.0)}
        return checks.check_served(record, result), facts

    async def create(self) -> tuple[Check, Data]:
        driver = self.driver
        load = "hotspot:rate=64MB/s,set=64MiB"
        vm = await driver.add_vm("sql01", "256MiB", "node1", load, fill="files")
        later = await driver.wait_online("sql01", checks.steps_of(vm))
        return checks.check_created(vm, later), {"vm": later}

    async def migrate(self) -> tuple[Check, Data]:
        driver = self.driver
        last_event = await driver.newest_event()
        before = await driver.vm("sql01")
        (record,) = await driver.follow(await driver.migrate("sql01", "node2", "full"))
        driver.report.record(record, show_rounds=True)
        after = await driver.vm("sql01")
        if record["outcome"] == "completed":
            after = await driver.wait_online("sql01", checks.steps_of(before), not_on="node1")
        later = await driver.wait_online("sql01", checks.steps_of(after))
        vms = [before, after, later]
        events = await driver.events(last_event)
        steps = [checks.steps_of(vm) for vm in vms]
        return checks.check_migrated(record, vms, events), {"record": record, "steps": steps}

    async def migrate_concurrently(self) -> tuple[Check, Data]:
        driver = self.driver
        _, web = await asyncio.gather(
            driver.add_vm("app01", "128MiB", "node3", "hotspot:rate=32MB/s,set=32MiB"),
            driver.add_vm("web01", "64MiB", "node4", "hotspot:rate=8MB/s,set=16MiB"),
        )
        attempts = [
            await driver.migrate("sql01", "node1", rate=RATE),
            await driver.migrate("app01", "node4", rate=RATE),
        ]
        answer = await driver.refusal("web01", "node2")
        records = await driver.follow(*attempts)
        check = checks.check_refused(answer, "web01", web, await driver.vm("web01"))
        self.refusal = check, {"refusal": answer}
        return checks.check_concurrent(records), {"records": records}

    async def report_refusal(self) -> tuple[Check, Data]:
        assert self.refusal is not None, "the previous step requests the third migration"
        return self.refusal

    async def kill_target(self) -> tuple[Check, Data]:
        driver = self.driver
        last_event = await driver.newest_event()
        killed_in = ""
        driver.samples.clear()
        await driver.sample("sql01")

        async def on_poll(rows: Sequence[Attempt]) -> None:
            nonlocal killed_in
            if not killed_in and current_step(rows[0]) in MID_COPY:
                await asyncio.sleep(MID_COPY_S)
                await kill_node(driver.lab, "node2")
                killed_in = current_step(rows[0])
                driver.report.detail(
                    f"node2 was killed while {MigrationStep(killed_in).description}"
                )
            await driver.sample("sql01")

        attempt = await driver.migrate("sql01", "node2", rate=RATE)
        (record,) = await driver.follow(attempt, on_poll=on_poll)
        steps = max(sample.steps for sample in driver.samples)
        vm = await driver.wait_online("sql01", steps)
        driver.samples.append(checks.Sample(time.monotonic(), checks.steps_of(vm)))
        events = await driver.events(last_event)
        check = checks.check_target_killed(record, killed_in, driver.samples, vm, events)
        facts = {"record": record, "killed_in": killed_in}
        return check, {**facts, "longest_stall_s": checks.longest_stall_s(driver.samples)}

    async def rejoin(self) -> tuple[Check, Data]:
        """Restart node2 and wait out its earlier lease grants.

        Until then node2 grants no new leases.
        """
        driver = self.driver
        driver.lab = await restart_node(driver.lab, "node2")
        timing = self.topology.clocks
        grants_resume_at = time.monotonic() + timing.grant_expiry_s + timing.delay_s
        node = await driver.wait_for_node("node2", "Up", WAIT_S)
        await asyncio.sleep(max(0.0, grants_resume_at - time.monotonic()))
        status = await driver.api.get("/status")
        return checks.check_rejoined(node, status["quorum"]["has_quorum"]), {"node": node["name"]}

    async def kill_node(self) -> tuple[Check, Data]:
        driver = self.driver
        last_event = await driver.newest_event()
        lost = [await driver.vm(name) for name in ("app01", "web01")]
        lost = [vm for vm in lost if vm["node"] == "node4"]
        bystander = await driver.vm("sql01")
        began = time.monotonic()
        await kill_node(driver.lab, "node4")
        driver.report.detail(
            "node4 was killed; its VMs restart once its lease has certainly expired"
        )
        now = [await driver.wait_online(vm["name"], steps=0, not_on="node4") for vm in lost]
        failover_s = time.monotonic() - began
        victim = await driver.wait_for_node("node4", "Down", WAIT_S)
        await asyncio.sleep(self.topology.clocks.delay_s)  # time for a second start to show
        later = [await driver.wait_online(vm["name"], checks.steps_of(vm)) for vm in now]
        bystander_rows = [bystander, await driver.wait_online("sql01", checks.steps_of(bystander))]
        events = await driver.events(last_event)
        check = checks.check_failed_over(victim, lost, now, later, events, bystander_rows)
        return check, {"failover_s": failover_s, "vms": later}

    async def take_next_network(self) -> tuple[Check, Data]:
        driver = self.driver
        driver.lab = await restart_node(driver.lab, "node4")  # it rejoins meanwhile
        await driver.add_vm("dns01", "4MiB", "node3", "idle")
        await self._cuts.enter_async_context(driver.fault("cut", self._link("migration")))
        (record,) = await driver.follow(await driver.migrate("dns01", "node2"))
        driver.report.record(record)
        return checks.check_next_network(record, SLOW_NETWORK), {"record": record}

    async def saturate_link(self) -> tuple[Check, Data]:
        """Leave two nodes one link, and fill it for longer than their heartbeats may be missing."""
        driver = self.driver
        last_event = await driver.newest_event()
        timing = self.topology.clocks
        timeout_s = timing.delay_s * timing.threshold
        rate_bytes_per_s = self.topology.networks[SLOW_NETWORK].rate
        assert rate_bytes_per_s, "the demo's topology has a slow network"
        memory = f"{math.ceil(1.25 * timeout_s * rate_bytes_per_s / 2**20)}MiB"
        async with self._cuts, driver.fault("cut", self._link("csv")):
            await driver.add_vm("mail01", memory, "node3", "idle")
            (record,) = await driver.follow(await driver.migrate("mail01", "node2"))
        driver.report.record(record)
        traffic = await asyncio.to_thread(read_class_traffic, driver.lab, SLOW_NETWORK)
        check = checks.check_heartbeats_passed(
            record,
            traffic["heartbeat"],
            await driver.events(last_event),
            network=SLOW_NETWORK,
            rate_bytes_per_s=rate_bytes_per_s,
            timeout_s=timeout_s,
        )
        return check, {"record": record}

    async def move_volume(self) -> tuple[Check, Data]:
        driver = self.driver
        await driver.wait_for_node("node4", "Up", WAIT_S)

        async def owner_other_than(node: str | None) -> str | None:
            volume = await driver.api.get(VOLUME_PATH)
            is_ready = volume["state"] == "direct" and volume["owner"] != node
            return volume["owner"] if is_ready else None

        owner = await until("the volume was not online", lambda: owner_other_than(None), WAIT_S)
        ledger = {"name": "books", "memory": "16MiB", "node": "node4", "workload": "ledger"}
        await driver.api.post("/vms", {**ledger, "disks": ["16MiB"]})
        before = await driver.wait_online("books", steps=0)
        await driver.api.post(
            f"{VOLUME_PATH}/move", {"to": "node1" if owner == "node3" else "node3"}
        )
        new_owner = await until("the volume did not move", lambda: owner_other_than(owner), WAIT_S)
        # The first count may have been reported before the move ended.
        reported = await driver.wait_online("books", checks.steps_of(await driver.vm("books")))
        after = await driver.wait_online("books", checks.steps_of(reported))
        check = checks.check_volume_moved(owner, new_owner, before, after)
        return check, {"owners": [owner, new_owner]}

    async def cut_off_minority(self) -> tuple[Check, Data]:
        """The workers' own records say when each copy ran, whatever the cluster believes."""
        driver = self.driver
        with contextlib.ExitStack() as probes:
            old = [probes.enter_context(probe) for probe in workers(driver.lab, "books")]
            if [probe.node for probe in old] != ["node4"]:
                return Check(False, "books is no longer running on node4"), {}
            async with driver.fault("partition", Partition(driver.lab, "node4")):
                vm = await driver.wait_online("books", steps=0, not_on="node4")
                quorum = await driver.api.get("/quorum")
                new = [probes.enter_context(probe) for probe in workers(driver.lab, "books")]
                starts_s = [probe.began_s for probe in new if probe.node != "node4"]
                if not starts_s:
                    return Check(False, f"books is Online on {vm['node']}, but has no guest"), {}
                gap_s = min(starts_s) - old[0].beat_s
        return checks.check_minority_stopped("node4", vm, quorum, gap_s), {"gap_s": gap_s}

    def _link(self, network: str) -> LinkFault:
        return LinkFault(self.driver.lab, "node3", network=network, peer="node2")


STEPS: tuple[tuple[str, str, Step], ...] = (
    ("clients", "Live-migrate a server while clients use it", Demo.migrate_under_clients),
    ("create", "Create a VM with real data and a guest that writes to memory", Demo.create),
    (
        "migrate",
        "Live-migrate it, and compare its memory on both nodes while it is paused",
        Demo.migrate,
    ),
    (
        "two-at-once",
        "Run two migrations at once, on separate pairs of nodes",
        Demo.migrate_concurrently,
    ),
    ("refused", "Request a third migration that involves a busy node", Demo.report_refusal),
    ("target-killed", "Kill the target of a migration during the copy", Demo.kill_target),
    ("rejoined", "Restart the killed node", Demo.rejoin),
    ("node-killed", "Kill a node that runs two VMs", Demo.kill_node),
    ("next-network", "Cut the live migration network, and migrate", Demo.take_next_network),
    ("saturated", "Migrate over the only link that heartbeats have left", Demo.saturate_link),
    ("volume-moved", "Give a shared volume another owner while a guest writes", Demo.move_volume),
    ("minority", "Partition one node from the other three", Demo.cut_off_minority),
)
INDEPENDENT_STEPS = {"saturated"}
"""The demo goes on after these, whatever their verdict. A busy machine may not fill a link."""
