"""`hvlab demo` on real processes."""

import io

from cli.io.terminal import Terminal
from lab.commands.demo.report import Report
from lab.commands.demo.runner import TOPOLOGY_FILE, run_on_lab
from lab.commands.demo.steps import STEPS
from lab.process.home import Home
from lab.topology.topology import Timing, load_topology

BUSY_MACHINE = Timing.model_validate({"delay": "250ms", "threshold": 20})


async def test_every_step_passes_and_the_output_is_short(tmp_path):
    topology = load_topology(TOPOLOGY_FILE).model_copy(update={"timing": BUSY_MACHINE})
    out = io.StringIO()
    report = Report(Terminal(file=out, width=120), silent=False)

    _, data = await run_on_lab(topology, Home(tmp_path), report, keep=False)

    not_passed = {step["step"]: step["ok"] for step in data["steps"] if not step["ok"]}
    # Whether a link is saturated depends on the machine's speed.
    assert not_passed in ({}, {"saturated": None}), out.getvalue()
    assert [step["step"] for step in data["steps"]] == [name for name, _, _ in STEPS] + ["ended"]
    assert "Throughput:" not in out.getvalue()
