"""Watches one lab of a rehearsal: its cluster through the API, and its script in the journal."""

import math
import time
from collections import Counter, deque
from collections.abc import Sequence
from pathlib import Path, PureWindowsPath
from typing import Any

from cli.errors import RequestRefused
from cli.paths import path
from lab.deploy.cluster import Cluster
from lab.faults.script_names import GENERATED, has_random_name
from lab.process.home import LabRecord, locked, read_record
from lab.process.procfs import is_running, stat
from protocol.api.nodes import Node
from protocol.api.vms import Vm
from protocol.client.calls import READING_VERBS, Call, merge_entries
from protocol.client.gaps import Gap
from protocol.client.io.journal import JournalReader
from windows.rehearsal.exports import find_exports, with_windows_paths
from windows.rehearsal.outline import Reached
from windows.rehearsal.pacing import SPINNING_STEP_S, Activity, Blocked, activity_of, is_at_rest
from windows.rehearsal.run import Place, Request
from windows.rehearsal.snapshot import COLLECTIONS, Lists, Row, Snapshot, build_snapshot
from windows.rehearsal.stubs import Stub

POLL_INTERVAL_S = 0.15
ABSENT = (404, 409)
"""The statuses for a list that this personality lacks, or that needs a cluster."""

READS_KEPT = 50
"""How many reading calls of one line the record keeps."""

SPINNING_CALLS = 1000
CALLS_PER_CHECK = 10
"""Within so many repeats of a call, its loop is taken to have looked at the clock."""


class ClusterObserver:
    def __init__(self, cluster: Cluster, lease_s: float) -> None:
        self.cluster, self._lease_s = cluster, lease_s
        self._drives = cluster.lab.state_dir / "drives"
        self.events: list[Row] = []
        self.vms: list[Vm] = []
        self.states: object = None
        """Differs from its earlier value if a node or a VM has changed its state."""

        self._active_at = time.monotonic()

    @property
    def lab(self) -> LabRecord:
        """The current record: a restart changes the pids."""
        return read_record(self.cluster.lab.state_dir) or self.cluster.lab

    async def get(self, where: str, **query: str) -> Any:
        try:
            return await self.cluster.api.get(where, **query)
        except RequestRefused as refusal:
            if refusal.status not in ABSENT:
                raise
            return []

    def _boots(self) -> dict[str, str]:
        return {node.name: str(node.process) for node in self.lab.nodes if is_running(node.process)}

    def _is_powering(self, held: str) -> bool:
        for node in self.cluster.lab.nodes:
            with locked(self.cluster.lab.power_busy_path(node.name), wait=False) as is_free:
                if not is_free and node.name != held:
                    return True
        return False

    async def look(self, held: str = "") -> bool:
        """Return whether the cluster is at rest. `held` is a node whose boot a fault holds up."""
        began_at, is_powering = time.monotonic(), self._is_powering(held)
        nodes: list[Node] = await self.get("/nodes")
        self.vms = await self.get("/vms")
        activity = activity_of(nodes, self.vms, self._boots())
        if is_powering or await self.get("/jobs"):
            activity = Activity.WORKING
        events = await self.cluster.events(self.events[-1]["index"] if self.events else 0)
        self.events += [
            {**event, "text": with_windows_paths(event["text"], self._drives)} for event in events
        ]
        if events or activity is Activity.WORKING:
            self._active_at = time.monotonic()
        self.states = (
            [(node["name"], node["state"]) for node in nodes],
            [(vm["name"], vm["node"], vm["epoch"], vm["state"]) for vm in self.vms],
        )
        return is_at_rest(activity, quiet_s=began_at - self._active_at, lease_s=self._lease_s)

    async def snapshot(self) -> Snapshot:
        lists = Lists(
            nodes=await self.get("/nodes"),
            vms=await self.get("/vms"),
            groups=await self.get("/groups", all="true"),  # with the core groups
            others={where: await self.get(where) for where in COLLECTIONS},
        )
        checkpoints = {}
        for vm in lists.vms:
            if vm["checkpoint_count"]:
                tree = await self.cluster.api.get(path("vms", vm["name"], "checkpoints"))
                checkpoints[vm["name"]] = tree["checkpoints"]
        quorum = await self.get("/quorum") or {}
        exports = find_exports(self._drives)
        return build_snapshot(lists, checkpoints, quorum, self._boots(), exports)


class ScriptObserver:
    """Follows the calls and sleeps of all PowerShell processes of a lab."""

    def __init__(self, state_dir: Path, script: str) -> None:
        self.folder = state_dir / "logs"
        self._drives = state_dir / "drives"
        self._script = script
        self.calls: list[Call] = []
        self.sleep_place, self.sleep_at = Place(), 0.0
        """Of the latest sleep that has asked for a look at the cluster."""

        self.spinning: Blocked | None = None
        """Set while a line repeats one call without a pause."""

        self._calls = JournalReader(self.folder, "calls")
        self._sleeps = JournalReader(self.folder, "sleeps")
        self._waits = JournalReader(self.folder, "waits")
        self._latest_waits: dict[tuple[int, str], Row] = {}
        self._repeated_at = deque[float](maxlen=CALLS_PER_CHECK)
        self._entries: dict[str, list[Row]] = {}
        self._reads = Counter[Place]()
        self._repeats = Counter[tuple[Place, str]]()

    def read(self, *, has_slept: bool = False) -> None:
        for entry in self._read(self._sleeps):
            self.sleep_place, self.sleep_at = Place(entry["script"], entry["line"]), entry["time"]
        if has_slept:
            self._repeats.clear()
        for entry in self._waits.read():
            self._latest_waits[entry["pid"], entry["cmdlet"]] = entry
        self.spinning, has_news = None, False
        for entry in self._read(self._calls):
            if "cmdlet" in entry:
                self._begin(entry)
            if entry["id"] in self._entries:
                self._entries[entry["id"]].append(entry)
                has_news = True
        if has_news:
            self.calls = merge_entries(entry for call in self._entries.values() for entry in call)

    def _read(self, journal: JournalReader) -> Sequence[Row]:
        entries = journal.read()
        for entry in entries:
            if script := entry.get("script"):
                entry["script"] = self._stable_path(script)
        return entries

    def _stable_path(self, script: str) -> str:
        """Return a path that is the same in every lab, so that their findings can be matched."""
        if script == self._script:
            return script
        if has_random_name(script):
            return GENERATED
        if Path(script).is_relative_to(self._drives):
            return PureWindowsPath(with_windows_paths(script, self._drives)).as_posix()
        return script

    def _begin(self, entry: Row) -> None:
        place = Place(entry["script"], entry["line"])
        call = place, f"{entry['cmdlet']} {entry['arguments']}"
        if call not in self._repeats:  # the script is getting on
            self._repeats = Counter(dict.fromkeys(self._repeats, 0))
            self.spinning = None
        self._repeats[call] += 1
        if self._repeats[call] >= SPINNING_CALLS:
            self._repeated_at.append(entry["time"])
            checked_at = self._repeated_at[0] if len(self._repeated_at) == CALLS_PER_CHECK else 0.0
            self.spinning = Blocked(place=place, checked_at=checked_at, step_s=SPINNING_STEP_S)
        if entry["cmdlet"].startswith(READING_VERBS):
            self._reads[place] += 1
            if self._reads[place] > READS_KEPT:
                return
        self._entries[entry["id"]] = []

    def open_change(self) -> Call | None:
        """Return the latest changing call, if it has not returned and its process lives."""
        call = next((call for call in reversed(self.calls) if call.changes), None)
        return call if call and call.result == "running" and stat(call.pid) else None

    def blocked_in(self, call: Call) -> Blocked | None:
        """Return the latest report of a call that it goes on waiting."""
        entry = self._latest_waits.get((call.pid, call.cmdlet))
        if entry is None or entry["checked_at"] < call.at:
            return None
        step_s = math.inf if entry["left_s"] is None else entry["left_s"]
        return Blocked(place=Place.of(call), checked_at=entry["checked_at"], step_s=step_s)

    def prompts(self) -> list[Place]:
        entries = self._read(JournalReader(self.folder, "prompts"))
        return list(dict.fromkeys(Place(entry["script"], entry["line"]) for entry in entries))

    def requests(self) -> list[Request]:
        entries = self._read(JournalReader(self.folder, "requests"))
        return list(
            dict.fromkeys(
                Request(Place(entry["script"], entry["line"]), entry["request"])
                for entry in entries
            )
        )

    def missing(self) -> list[Stub]:
        entries = JournalReader(self.folder, "missing").read()
        return list(dict.fromkeys(Stub(entry["kind"], entry["name"]) for entry in entries))

    def gaps(self) -> list[Gap]:
        gaps = map(Gap.from_json, self._read(JournalReader(self.folder, "gaps")))
        return list(dict.fromkeys(gaps))

    def errors(self) -> list[Call]:
        return self._failures("errors")

    def caught_errors(self) -> list[Call]:
        return self._failures("caught")

    def _failures(self, stream: str) -> list[Call]:
        entries = self._read(JournalReader(self.folder, stream))
        return merge_entries(
            {**entry, "id": number, "result": "failed"} for number, entry in enumerate(entries)
        )

    def reached(self) -> list[Reached]:
        entries = self._read(JournalReader(self.folder, "reached"))
        return [(entry["name"], Place(entry["script"], entry["line"])) for entry in entries]

    def clear(self) -> None:
        """Delete the record of the script's work. The gaps that it has met still count."""
        for stream in ("calls", "caught", "errors", "prompts", "sleeps", "waits"):
            for file in self.folder.glob(f"{stream}.jsonl*"):
                file.unlink()
