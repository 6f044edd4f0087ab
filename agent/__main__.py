"""Entry point: `python -m agent --node NAME --state-dir DIR --network NET=ADDR ...`."""

import argparse
import gc
import ipaddress
import os
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from protocol.auth.io.secret_file import SECRET_REQUIRED, add_secret_option, read_secret
from protocol.errors import ClusterError
from protocol.installation import DEFAULT_INSTALLATION, Edition, parse_management
from protocol.json_text import parse_json
from protocol.processors import ACCELERATORS, DEFAULT_PROCESSOR, PROCESSORS
from protocol.windows.personalities import Personality

if TYPE_CHECKING:
    from agent.migration.io.source import Source
    from agent.network.io.switch_link import VmSwitchConfig


def parse_args(argv: Sequence[str] | None = None) -> argparse.Namespace:
    parser = _build_parser()
    add_secret_option(parser)
    _add_installation_options(parser)
    _add_lab_options(parser)
    _add_storage_options(parser)
    args = parser.parse_args(argv)
    try:
        args.known_at = dict(_split_pair(text, "=") for text in args.network)
        args.addresses = {**args.known_at, **_parse_listen(args.listen, args.known_at)}
        coordinators = [_split_pair(text, ":") for text in args.coordinator]
        args.coordinators = [(host, _parse_port(port)) for host, port in coordinators]
        args.heartbeat_port, args.migration_port = map(
            _parse_port, (args.heartbeat_port, args.migration_port)
        )
        args.csv_port = _parse_port(args.csv_port)
        args.portals = [_parse_portal(text, args.addresses) for text in args.portal]
        args.managed_by = parse_management(args.managed_by)
        args.vms = [_parse_vm_relay(text) for text in args.vms]
        if args.kept_bytes < 0:
            raise ValueError(f"invalid --kept-bytes {args.kept_bytes}: expected 0 or more")
        if args.portals and not (args.target and args.initiator):
            raise ValueError("--portal requires --target and --initiator")
        hosts = (host for host, _ in args.coordinators)
        for address in (*args.known_at.values(), *args.addresses.values(), *hosts):
            ipaddress.ip_address(address)
        args.secret = None if args.secret_file is None else read_secret(args.secret_file)
    except ValueError as error:
        parser.error(str(error))
    return args


def _build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m agent",
        description="Run one cluster node: host VMs, send heartbeats and follow the leading "
        "coordinator.",
        epilog="example: python -m agent --node node1 --state-dir /tmp/node1 "
        "--network management=127.20.1.1 --coordinator 127.20.1.250:3343 --memory-bytes 4294967296 "
        "--secret-file cluster.secret",
    )
    parser.add_argument("--node", required=True, help="name of this node")
    parser.add_argument(
        "--state-dir", required=True, type=Path, help="state folder, not shared with any other node"
    )
    parser.add_argument(
        "--network",
        action="append",
        required=True,
        metavar="NAME=ADDR",
        help="network name and this node's address on it; repeat for each NIC",
    )
    parser.add_argument(
        "--coordinator",
        action="append",
        required=True,
        metavar="ADDR:PORT",
        help="coordinator address, tried in the order given; repeat for each network",
    )
    parser.add_argument("--heartbeat-port", default="3343", help="UDP port (default: 3343; 0: any)")
    parser.add_argument("--migration-port", default="6600", help="TCP port (default: 6600; 0: any)")
    parser.add_argument(
        "--memory-bytes", type=int, required=True, help="total memory available to VMs"
    )
    parser.add_argument(
        "--kept-bytes",
        type=int,
        default=0,
        help="part of that memory for caching images of VMs that migrated away (default: 0, no "
        "cache)",
    )
    parser.add_argument(
        "--tracker",
        choices=("auto", "kernel", "map"),
        default="auto",
        help="dirty page tracking method",
    )
    parser.add_argument(
        "--prevent-quorum",
        action="store_true",
        help="join a running cluster, but never help to form one",
    )
    parser.add_argument(
        "--policy-file",
        action="append",
        default=[],
        type=Path,
        metavar="PATH",
        help="Python file with custom migration policies; may be repeated",
    )
    parser.add_argument(
        "--switch",
        action="append",
        default=[],
        metavar="NAME",
        help="virtual switch available to this node's VMs; may be repeated",
    )
    parser.add_argument(
        "--processor",
        choices=PROCESSORS,
        default=DEFAULT_PROCESSOR.name,
        help="processor model for guests",
    )
    parser.add_argument(
        "--accelerator",
        choices=ACCELERATORS,
        default="tcg",
        help="how Linux guests that boot here run: emulated (tcg, the default) or under KVM",
    )
    parser.add_argument("--beat-log", type=Path, help="folder for a log of received heartbeats")
    parser.add_argument("--ready-fd", type=int, help="file descriptor for the ready notification")
    return parser


def _add_installation_options(parser: argparse.ArgumentParser) -> None:
    """Add the initial installation options. Later changes are stored in the node record."""
    parser.add_argument(
        "--edition",
        choices=[edition.value for edition in Edition],
        default=DEFAULT_INSTALLATION.edition.value,
        help="Windows Server edition",
    )
    parser.add_argument(
        "--personality",
        choices=[personality.value for personality in Personality],
        help="Windows Server release (default: the one with which the cluster was formed)",
    )
    parser.add_argument(
        "--without-clustering",
        action="store_true",
        help="start without the Failover Clustering feature; the node cannot join a cluster "
        "until it is installed",
    )
    parser.add_argument(
        "--managed-by",
        default=",".join(option.value for option in DEFAULT_INSTALLATION.managed_by),
        metavar="WAY,...",
        help="enabled remote management methods (default: all; empty: none)",
    )


def _add_lab_options(parser: argparse.ArgumentParser) -> None:
    """Add the options with which a lab inserts its relay and simulates clock drift."""
    parser.add_argument(
        "--listen",
        action="append",
        default=[],
        metavar="NAME=ADDR",
        help="local address on this network, if the --network address belongs to a relay",
    )
    parser.add_argument(
        "--relay-socket",
        type=Path,
        metavar="PATH",
        help="control socket of the relay, whose load counts as the machine's in a migration",
    )
    parser.add_argument(
        "--vms",
        action="append",
        default=[],
        metavar="SUBNET=ADDR:PORT",
        help="relay that forwards client traffic to VMs in this subnet; repeat for each network",
    )
    parser.add_argument(
        "--vm-switch",
        type=_parse_vm_switch,
        metavar="JSON",
        help="how Linux guests reach the lab's VM switch; without it they have no network",
    )
    parser.add_argument(
        "--clock", type=Path, metavar="FILE", help="clock file that sets this node's drift"
    )
    parser.add_argument(
        "--lab-folder",
        type=Path,
        metavar="FOLDER",
        help="the lab's folder, which has its witnesses also after it was copied or moved",
    )


def _add_storage_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--portal",
        action="append",
        default=[],
        metavar="NAME=ADDR:PORT",
        help="iSCSI portal of the SAN on this network; repeat for each network",
    )
    parser.add_argument("--target", metavar="IQN", help="iSCSI target name; required by --portal")
    parser.add_argument(
        "--initiator", metavar="IQN", help="iSCSI initiator name; required by --portal"
    )
    parser.add_argument("--chap-file", type=Path, help="JSON file with the CHAP name and secret")
    parser.add_argument(
        "--csv-port", default="3344", help="TCP port for shared volumes (default: 3344; 0: any)"
    )


def _split_pair(text: str, separator: str) -> tuple[str, str]:
    left, delimiter, right = (
        text.rpartition(separator) if separator == ":" else text.partition(separator)
    )
    if not (left and delimiter and right):
        raise ValueError(
            f"invalid value {text!r}: expected two parts separated by {separator!r}, as in "
            "NAME=ADDR or ADDR:PORT"
        )
    return left, right


def _parse_listen(listen: list[str], advertised: dict[str, str]) -> dict[str, str]:
    """Return the local address for each network on which this node is behind a relay."""
    addresses = dict(_split_pair(text, "=") for text in listen)
    if unknown := addresses.keys() - advertised.keys():
        raise ValueError(
            f"--listen names network {min(unknown)!r}, which no --network option defines"
        )
    return addresses


def _parse_portal(text: str, addresses: dict[str, str]) -> tuple[str, str, int]:
    """Parse a --portal value into (local address, SAN address, SAN port)."""
    network, remote = _split_pair(text, "=")
    host, port = _split_pair(remote, ":")
    if network not in addresses:
        raise ValueError(f"portal {text!r} is on a network that no --network option defines")
    ipaddress.ip_address(host)
    return addresses[network], host, _parse_port(port)


def _parse_vm_switch(text: str) -> "VmSwitchConfig":
    from agent.network.io.switch_link import VmSwitchConfig

    try:
        return VmSwitchConfig.from_json(parse_json(text))
    except (ValueError, KeyError, TypeError):
        message = "expected a JSON object with node, socket, command and tunnels"
        raise argparse.ArgumentTypeError(message) from None


def _parse_vm_relay(text: str) -> tuple[str, str, int]:
    """Parse a --vms value into (subnet, relay address, relay port)."""
    subnet, remote = _split_pair(text, "=")
    host, port = _split_pair(remote, ":")
    ipaddress.ip_address(host)
    return str(ipaddress.IPv4Network(subnet)), host, _parse_port(port)


def _parse_port(text: str) -> int:
    if not (text.isascii() and text.isdigit() and int(text) <= 65535):
        raise ValueError(f"invalid port {text!r}: expected 0 to 65535")
    return int(text)


def import_agent() -> "Callable[[argparse.Namespace, type[Source] | None], None]":
    """Import the agent and return its `run` function. The import takes most of the startup time."""
    # numpy reads this on import. The agent does no linear algebra, and idle BLAS threads would cost
    # memory in every node of a lab.
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    gc.disable()  # imported objects stay alive, so scanning them is wasted time
    from agent.io.program import run

    gc.freeze()
    gc.enable()
    return run


def main(source: "type[Source] | None" = None) -> int:
    """Run the agent. Benchmarks pass `source` to replace the way pages are sent."""
    args = parse_args()
    if args.secret is None:
        sys.stderr.write(f"agent {args.node}: {SECRET_REQUIRED}\n")
        return 2
    os.umask(0o077)
    # Page transfer threads share the GIL with the event loop; the default of 5 ms is too long.
    sys.setswitchinterval(0.0005)
    run = import_agent()
    try:
        run(args, source)
    except (ClusterError, ValueError) as error:
        sys.stderr.write(f"agent {args.node}: {error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
