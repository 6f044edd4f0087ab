"""Measure loopback throughput with `iperf3`, as a baseline."""

import json
import shutil
import subprocess
from contextlib import suppress

from agent.migration.stream.io.connection import CONGESTION_CONTROL
from lab.common.errors import LabError

SECONDS = 2
BUFFER_SIZE = "1M"
READY_S = 10.0


def iperf_bytes_per_s(streams: int = 1) -> float:
    """Run iperf3 briefly. Raise LabError if it is not installed."""
    program = shutil.which("iperf3")
    if program is None:
        raise LabError("iperf3 is not installed: install the Debian package iperf3.")
    server, port = _start_server(program)
    try:
        argv = [program, "-c", "127.0.0.1", "-p", str(port), "-J", "-l", BUFFER_SIZE]
        argv += ["-t", str(SECONDS), "-P", str(streams), "-C", CONGESTION_CONTROL.decode()]
        done = subprocess.run(argv, capture_output=True, text=True, timeout=SECONDS + READY_S)
        return received_bytes_per_s(done.stdout)
    finally:
        server.kill()
        server.communicate()


def received_bytes_per_s(output: str) -> float:
    """Parse the throughput from the output of `iperf3 -J`."""
    try:
        data = json.loads(output)
        if "error" in data:
            raise LabError(f"iperf3 failed: {data['error']}.")
        return float(data["end"]["sum_received"]["bits_per_second"]) / 8
    except (ValueError, KeyError) as error:
        raise LabError(f"iperf3 reported no throughput: {output[:80]!r}") from error


def _start_server(program: str) -> tuple["subprocess.Popen[str]", int]:
    """Start a server on a port that was just free; iperf3 cannot report a kernel-chosen port."""
    from tests.support.tgtd import free_ports

    (port,) = free_ports(1)
    argv = [program, "-s", "-1", "-p", str(port), "--forceflush"]
    server = subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert server.stdout is not None
    with suppress(StopIteration):
        while "listening" not in next(server.stdout):
            pass
    return server, port
