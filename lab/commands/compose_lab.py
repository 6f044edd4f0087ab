"""A Compose lab for `Lab(fabric="compose")`. It is removed when standard input ends.

The process speaks the protocol of `hvlab batch --json`: the first line is `up` with its arguments,
and each further line saves the containers' logs.
"""

import argparse
import contextlib
import os
import shlex
import sys
import tempfile
from pathlib import Path
from typing import Any

from cli.io.runner import run
from lab.common.errors import LabError
from lab.containers.compose_file import CONSOLE
from lab.containers.published import console_url
from lab.containers.temporary_lab import TemporaryLab, provide_image
from lab.net.compose.docker import (
    run_command,
)
from lab.net.fabric.layout import DEFAULT_PORTS
from lab.process.interrupts import interrupt_on_termination, uninterrupted
from lab.process.replies import print_failure, print_reply
from lab.topology.topology import Topology, find_topology


def _start(lab: TemporaryLab, topology: Topology, folder: str) -> dict[str, Any]:
    """Return the fields of `hvlab up --json` that `Lab` reads, and the console's container."""
    for name in topology.all_coordinators:
        lab.services[name]["ports"] = [f"127.0.0.1::{DEFAULT_PORTS.api}"]
    lab.start()
    console = lab.container(CONSOLE)
    run(console_url(console))
    urls = [
        "http://" + run_command(["docker", "port", lab.container(name), str(DEFAULT_PORTS.api)])
        for name in topology.all_coordinators
    ]
    return {
        "api": ",".join(urls),
        "coordinators": [{"api": url} for url in urls],
        "nodes": [{"name": name} for name in topology.nodes],
        "state_dir": folder,
        "container": console,
    }


def _read_topology(line: str) -> Topology:
    parser = argparse.ArgumentParser()
    parser.add_argument("topology")
    for option in ("--name", "--personality", "--fabric"):
        parser.add_argument(option)
    for flag in ("--strict", "--relay", "--winrm"):
        parser.add_argument(flag, action="store_true")
    given = parser.parse_args(shlex.split(line)[1:])
    personality = given.personality and given.personality.lower().replace(" ", "")
    topology = find_topology(given.topology, personality=personality).with_name(given.name)
    if topology.condition.has_faults:
        raise LabError(
            "containers start without the faults of a condition: inject them in the test"
        )
    topology = topology.with_accelerator_of(os.environ)
    if given.strict:
        topology = topology.with_strict()
    return topology.with_winrm(topology.winrm or given.winrm)


def main() -> None:
    with interrupt_on_termination(), contextlib.ExitStack() as stack:
        try:
            topology = _read_topology(sys.stdin.readline())
            provide_image(lambda _line: None)
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="hvlab-compose-"))
            lab = TemporaryLab(topology, Path(folder), project=f"hvlab-{topology.name}")
            stack.callback(uninterrupted()(lab.remove))
            print_reply(0, _start(lab, topology, folder))
            for _ in sys.stdin:
                lab.save_logs()
                print_reply(0, {})
        except LabError as error:
            print_failure(error)


if __name__ == "__main__":
    main()
