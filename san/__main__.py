"""SAN entry point: `python -m san --state-dir DIR --portal ADDR:PORT --lun NAME=SIZE ...`."""

import argparse
import logging
import os
import re
import sys
from ipaddress import IPv4Network
from pathlib import Path

import structlog

from protocol.errors import ClusterError
from protocol.io import short_log
from protocol.io.log_stream import lossy
from protocol.naming import escape_controls
from protocol.units import parse_size
from san.config import TARGET_NAME

EXAMPLES = """examples:
  python -m san --state-dir /tmp/san --portal 127.0.0.1:3260 --lun data=1GiB
  python -m san --state-dir /tmp/san --portal 127.20.1.200:0 --portal 127.20.2.200:0 \\
      --lun witness=512MiB --lun data=8GiB --chap-file /tmp/chap.json

The CHAP file is JSON with mode 0600: {"name": ..., "secret": ...}. For mutual CHAP, add
"mutual_name" and "mutual_secret". LUNs are numbered from 0 in the order of the options.
"""
BLOCK_BYTES = 512


def parse_args() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m san",
        description="Serve disks to a cluster as an iSCSI target.",
        epilog=EXAMPLES,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--name", default="san", help="process name in logs")
    parser.add_argument(
        "--state-dir", required=True, type=Path, help="directory for LUN files and other state"
    )
    parser.add_argument(
        "--target", default=TARGET_NAME, help=f"iSCSI target name (default: {TARGET_NAME})"
    )
    parser.add_argument(
        "--portal",
        action="append",
        required=True,
        metavar="ADDR:PORT",
        help="address to listen on; port 0 picks a free port",
    )
    parser.add_argument(
        "--lun",
        action="append",
        required=True,
        metavar="NAME=SIZE",
        help="disk to serve; repeat for each disk",
    )
    parser.add_argument(
        "--chap-file", type=Path, help="CHAP credentials file; it opens the SAN to their holders"
    )
    parser.add_argument(
        "--owner-only",
        action="store_true",
        help="accept only initiators that this user or root runs on this machine; this is the "
        "default without --chap-file",
    )
    parser.add_argument(
        "--temporary",
        action="store_true",
        help="leave flushed data in this machine's page cache; it outlasts the SAN's process, but "
        "not a crash of the machine",
    )
    parser.add_argument(
        "--trust",
        action="append",
        default=[],
        type=IPv4Network,
        metavar="SUBNET",
        help="also accept every initiator with an address in this subnet; may be repeated",
    )
    parser.add_argument("--ready-fd", type=int, help="file descriptor to write the ready line to")
    args = parser.parse_args()
    try:
        args.portals = [_parse_portal(text) for text in args.portal]
        luns = [_parse_lun(text) for text in args.lun]
        args.luns = dict(luns)
        if len(args.luns) < len(luns):
            raise ValueError("two LUNs have the same name: LUN names must be unique")
    except (ValueError, ClusterError) as error:
        parser.error(str(error))
    return args


def _parse_portal(text: str) -> tuple[str, int]:
    host, _, port = text.rpartition(":")
    if not host or not (port.isascii() and port.isdigit() and int(port) <= 65535):
        raise ValueError(f"invalid portal {text!r}: expected ADDR:PORT with a port up to 65535")
    return host.strip("[]"), int(port)


def _parse_lun(text: str) -> tuple[str, int]:
    match = re.fullmatch(r"([A-Za-z0-9][A-Za-z0-9._-]{0,62})[=:](.+)", text)
    if match is None:
        raise ValueError(f"invalid LUN {text!r}: expected NAME=SIZE, such as data=1GiB")
    size_bytes = int(match[2]) if match[2].isdigit() else parse_size(match[2], BLOCK_BYTES)
    if size_bytes < BLOCK_BYTES or size_bytes % BLOCK_BYTES:
        raise ValueError(
            f"invalid LUN {text!r}: the size must be a positive multiple of {BLOCK_BYTES} bytes"
        )
    return match[1], size_bytes


def configure_log() -> None:
    """Log to stderr, one line for each entry, whatever text an initiator sends."""
    renderers: list[structlog.typing.Processor]
    if short_log.is_enabled():
        renderers = [structlog.processors.format_exc_info, short_log.render]
    else:
        formatter = structlog.dev.plain_traceback
        renderers = [structlog.dev.ConsoleRenderer(colors=False, exception_formatter=formatter)]
    structlog.configure(
        processors=[
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="%Y-%m-%d %H:%M:%S", utc=False),
            *renderers,
            lambda _logger, _method, line: escape_controls(str(line)),
        ],
        logger_factory=structlog.WriteLoggerFactory(lossy(sys.stderr)),
        wrapper_class=structlog.make_filtering_bound_logger(logging.INFO),
    )


def main() -> int:
    args = parse_args()
    configure_log()
    os.umask(0o077)
    # numpy reads this on import. The SAN does no linear algebra, and idle threads cost memory.
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    from san.io.program import run

    try:
        run(args)
    except (ClusterError, ValueError) as error:
        sys.stderr.write(f"san {args.name}: {error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
