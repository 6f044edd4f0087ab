"""The benchmarks of the page path where userfaultfd is denied, as by Docker's default filter."""

import json
import subprocess
import sys

from tests.support import without_tracing
from tests.support.unprivileged import unprivileged

MEASURE = """
import json, pathlib
from lab.bench.migration import codecs, run_goals

def ignore(line): ...

by_kind = codecs.measure_codecs(2 << 20, 1, ignore)
goals = run_goals.measure_goals(2 << 20, 1, pathlib.Path(), ignore, ["page-path", "tracking"])
print(json.dumps({"kinds": list(by_kind), "verdicts": [row.verdict for row in goals.rows]}))
"""


def test_codecs_are_measured_and_goals_of_tracking_say_what_they_need(tmp_path):
    # Root would get userfaultfd from its device instead.
    argv = [*unprivileged(tmp_path), *without_tracing.PREFIX, sys.executable, "-c", MEASURE]

    measured = json.loads(subprocess.check_output(argv, cwd=tmp_path))

    assert measured["kinds"] == ["text", "random", "delta"]
    (verdict,) = set(measured["verdicts"])
    assert verdict.startswith("not available")
    assert "userfaultfd" in verdict
