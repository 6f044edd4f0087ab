import json
import signal
import subprocess
import sys

import pytest

from cli.errors import EXIT_NO_API, EXIT_USAGE
from protocol.io.packages import child_environment
from tests.cli.fake_api import error
from tests.cli.invocation import call

FIRST, SECOND = ({"cluster": None, "available": [node]} for node in ("node1", "node2"))
OUTAGE = error("stopping", "The coordinator is stopping.")
SMALL_CLUSTER = {"vms": {}, "nodes": [], "problems": []}


@pytest.mark.parametrize("as_json", [False, True])
def test_watch_prints_changes_survives_an_outage_and_ends_with_ctrl_c(api, as_json):
    api.respond("GET /status/summary", (200, SMALL_CLUSTER))
    api.respond("GET /status", *[(200, FIRST)] * 3, *[(409, OUTAGE)] * 2, (200, SECOND))
    argv = [sys.executable, "-m", "cli", "status", "--interval", "50ms", "--api", api.url]

    with subprocess.Popen(
        argv + ["--json"] * as_json,
        stdout=subprocess.PIPE,
        text=True,
        env={**child_environment(), "COLUMNS": "200"},
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
    ) as watch:
        lines = [watch.stdout.readline() for _ in range(3 if as_json else 4)]
        watch.send_signal(signal.SIGINT)
        assert watch.stdout.read() == ""

    assert watch.returncode == 0
    if as_json:
        assert [*map(json.loads, lines)] == [FIRST, OUTAGE, SECOND]
    else:
        assert [line.split()[-1] for line in lines] == ["node1", "stopping.", "node1", "node2"]
        assert lines[1].startswith("STALE")


@pytest.mark.parametrize("interval", ["soon", "0s"])
def test_invalid_interval_is_a_usage_error(api, interval):
    refused = call(api.url, "status", "--interval", interval)

    assert refused.code == EXIT_USAGE
    assert interval in refused.err


def test_watch_fails_at_once_if_there_never_was_an_api():
    assert call("http://127.0.0.1:1", "status", "--watch").code == EXIT_NO_API
