"""The relay's command line."""

import argparse
import json
import os
import resource
import sys
from pathlib import Path

from lab.common.errors import LabError
from lab.net.fabric.layout import VmNetwork
from lab.net.relay import plan
from lab.net.relay.io.program import run
from lab.topology.topology import Topology, load_topology
from protocol.io.os_errors import in_words


def parse_args() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m lab.net.relay.io.command",
        description="Forward traffic between a lab's programs with the link settings of its "
        "topology.",
        epilog="example: %(prog)s --topology topology.yaml --doors relay.json --socket relay.sock",
    )
    parser.add_argument(
        "--topology", required=True, type=Path, help="topology file with the link settings"
    )
    between = parser.add_mutually_exclusive_group(required=True)
    between.add_argument(
        "--doors", type=Path, help="JSON file of addresses to listen on and forward to"
    )
    between.add_argument(
        "--switch", action="store_true", help="run in the switch namespace of a netns lab"
    )
    parser.add_argument(
        "--vms",
        action="append",
        default=[],
        metavar="JSON",
        help='VMs of a network: {"subnet": ..., "address": ..., "behind": ..., "port": ...}',
    )
    parser.add_argument("--socket", required=True, type=Path, help="path of the control socket")
    parser.add_argument("--ready-fd", type=int, help="file descriptor for the ready notification")
    return parser.parse_args()


def main() -> int:
    args = parse_args()
    os.umask(0o077)
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(
        resource.RLIMIT_NOFILE, (hard_limit, hard_limit)
    )  # each connection uses six descriptors

    def read_files() -> tuple[Topology, list[plan.Listener] | None]:
        listeners = None
        if not args.switch:
            listeners = plan.load(json.loads(args.doors.read_text(encoding="utf-8")))
        return load_topology(args.topology), listeners

    try:
        vms = [VmNetwork(**json.loads(text)) for text in args.vms]
        run(read_files, vms, args.socket, args.ready_fd)
    except (LabError, OSError, ValueError, KeyError, TypeError) as error:
        sys.stderr.write(f"relay: {in_words(error)}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
