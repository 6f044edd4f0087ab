"""Measures what each test file costs in a parallel run, and prints the costliest.

Each run adds its tests to `build/test-costs.jsonl`. `python -m tests.support.costs` copies their
latest costs to `tests/costs.csv`, by which the next runs are scheduled.
"""

import csv
import functools
import json
import threading
from collections import Counter, defaultdict
from pathlib import Path

import pytest

from tests.support.process_costs import ProcessCosts, machine_busy_s

ROOT = Path(__file__).parents[2]
TABLE = ROOT / "tests/costs.csv"
MEASURED = ROOT / "build/test-costs.jsonl"
COLUMNS = ("wall_s", "cpu_s", "coordinators", "powershells", "qemus")
SAMPLE_INTERVAL_S = 0.5
LISTED_S_MIN = 5
"""The table leaves out files that are quicker than this."""

PRINTED_ROWS = 20


def file_of(test_id):
    return test_id.partition("::")[0]


def subject_of(test_id):
    return "/".join(Path(file_of(test_id)).parent.parts[:3])


def totals(costs, key):
    """Add up the tests' costs by `key(test id)`."""
    sums = defaultdict(Counter)
    for test_id, cost in costs.items():
        sums[key(test_id)].update(cost)
    return sums


@functools.cache
def stored_seconds(column):
    with TABLE.open(newline="") as file:
        return {row["file"]: int(row[column]) for row in csv.DictReader(file)}


class CostRecorder:
    """A plugin of the process that controls the workers."""

    def __init__(self):
        self._processes = ProcessCosts()
        self._costs = defaultdict(Counter)
        self._busy_before_s = machine_busy_s()
        self._lock = threading.Lock()
        self._stop = threading.Event()
        self._sampler = threading.Thread(target=self._sample_until_stopped, daemon=True)
        self._sampler.start()
        MEASURED.parent.mkdir(exist_ok=True)

    def _sample_until_stopped(self):
        while not self._stop.wait(SAMPLE_INTERVAL_S):
            with self._lock:
                self._processes.sample()

    def _take(self, worker):
        with self._lock:
            return self._processes.used.pop(worker.gateway.id, {})

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_newgateway(self, gateway):
        pid = gateway.remote_exec("import os; channel.send(os.getpid())").receive()
        self._processes.worker_pids[pid] = gateway.id

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_node_collection_finished(self, node):
        self._costs["tests/(collection)"].update(self._take(node))

    def pytest_runtest_logreport(self, report):
        cost = self._costs[report.nodeid]
        cost["wall_s"] += report.duration
        if report.failed:
            cost["failures"] += 1
        if report.when == "teardown":
            cost.update(self._take(report.node))
            with MEASURED.open("a") as file:
                print(json.dumps([report.nodeid, cost]), file=file)

    def pytest_terminal_summary(self, terminalreporter):
        for title, key in (("subjects", subject_of), ("files", file_of)):
            terminalreporter.section(f"costliest {title}")
            terminalreporter.line("".join(f"{column:>13}" for column in COLUMNS))
            rows = sorted(totals(self._costs, key).items(), key=lambda row: -row[1]["cpu_s"])
            for name, cost in rows[:PRINTED_ROWS]:
                cells = "".join(f"{cost[column]:13.0f}" for column in COLUMNS)
                terminalreporter.line(f"{cells}  {name}")
        known_s = sum(cost["cpu_s"] for cost in self._costs.values())
        busy_s = machine_busy_s() - self._busy_before_s
        terminalreporter.line(
            f"Attributed {known_s:.0f} of the machine's {busy_s:.0f} CPU seconds."
        )

    def pytest_unconfigure(self):
        self._stop.set()
        self._sampler.join()


def main():
    wall_s = dict(stored_seconds("wall_s"))
    cpu_s = dict(stored_seconds("cpu_s"))
    latest = dict(map(json.loads, MEASURED.read_text().splitlines()))
    for name, cost in totals(latest, file_of).items():
        wall_s[name] = round(cost["wall_s"])
        cpu_s[name] = round(cost["cpu_s"])
    with TABLE.open("w", newline="") as file:
        writer = csv.writer(file, lineterminator="\n")
        writer.writerow(("file", "wall_s", "cpu_s"))
        for name, seconds in sorted(wall_s.items()):
            if (ROOT / name).is_file() and seconds >= LISTED_S_MIN:
                writer.writerow((name, seconds, cpu_s[name]))


if __name__ == "__main__":
    main()
