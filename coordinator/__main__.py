"""Entry point of `python -m coordinator`: option parsing, logging and startup errors."""

import argparse
import contextlib
import ipaddress
import logging
import math
import os
import ssl
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn
from urllib.parse import urlsplit

import structlog
import uvloop

from coordinator.config import Network
from coordinator.io.api.auth import load_tokens
from coordinator.io.credentials import etcd_credentials
from coordinator.io.program import Settings, run
from coordinator.store.io import sqlite_backup
from coordinator.store.io.etcd import check_prefix
from coordinator.store.io.etcd_gateway import check_endpoint
from protocol.auth.io.secret_file import (
    SECRET_REQUIRED,
    add_secret_option,
    create_secret_file,
    read_secret,
)
from protocol.auth.secret import ClusterSecret
from protocol.errors import ClusterError
from protocol.io import short_log
from protocol.io.log_rotation import OLD_FILES, SIZE_BYTES, LogRotation
from protocol.io.log_stream import lossy
from protocol.io.tls import server_context
from protocol.json_text import parse_json
from protocol.links import NetworkLinks
from protocol.names import NetworkName, Timing
from protocol.naming import escape_controls
from protocol.records import from_plain
from protocol.tokens import TOKEN_FILE_VARIABLE, TOKEN_VARIABLE
from protocol.units import exact_size, parse_size
from protocol.windows.personalities import Personality

LEVELS = ("debug", "info", "warning", "error")
ROLES = (0, 1, 3)
DRIFT_RATE_MAX = 0.1
LOG_SIZE_VARIABLE = "HVLAB_LOG_SIZE"


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        self.exit(2, f"coordinator: {message}\n")


def build_parser() -> argparse.ArgumentParser:
    arg_parser = _Parser(
        prog="python -m coordinator",
        description="Run a cluster coordinator: manage membership, VM ownership and migrations, "
        "and serve the HTTP API.",
        epilog="Example: python -m coordinator --state-dir state --listen 127.0.0.1:3343 --api "
        "127.0.0.1:8080 --secret-file cluster.secret. For store backups, see `backup --help` and "
        "`restore --help`.",
        allow_abbrev=False,
    )
    add = arg_parser.add_argument
    add(
        "--state-dir",
        type=Path,
        required=True,
        help="dedicated state folder; created with mode 0700",
    )
    add("--name", default="lab", metavar="LAB", help="display name of the lab")
    add("--leader-name", default="coordinator", help="this coordinator's name, as shown in status")
    add(
        "--listen",
        type=_parse_address,
        action="append",
        required=True,
        metavar="ADDR:PORT",
        help="address for agent connections; repeat for each network; port 0 picks a free port",
    )
    add(
        "--api",
        type=_parse_address,
        required=True,
        metavar="ADDR:PORT",
        help="address of the HTTP API",
    )
    add(
        "--api-name",
        action="append",
        default=[],
        metavar="HOST",
        help="host name that the API accepts in addition to IP addresses and localhost",
    )
    add(
        "--token-file",
        type=Path,
        metavar="FILE",
        help="file of mode 600 with the token that gives other users full access to the API "
        f"(default: ${TOKEN_VARIABLE}, or the file ${TOKEN_FILE_VARIABLE}); without a token, the "
        "API admits only this user on this machine",
    )
    add(
        "--read-only-token-file",
        type=Path,
        metavar="FILE",
        help="file of mode 600 with the token that allows only GET requests",
    )
    add(
        "--network",
        type=_parse_network,
        action="append",
        default=[],
        metavar="NAME=JSON",
        help='a cluster network, such as csv={"subnet": "10.0.3.0/24", "role": 1, '
        '"metric": 900}; roles: 0, 1, 3',
    )
    add(
        "--delay-s", type=float, default=1.0, help="heartbeat interval in seconds (SameSubnetDelay)"
    )
    add(
        "--threshold",
        type=int,
        help="missed heartbeats before a route is down (default: the personality's)",
    )
    add("--drift-rate", type=float, default=0.005, help="maximum drift rate of a node's clock")
    add(
        "--personality",
        choices=[personality.value for personality in Personality],
        default=Personality.R2008.value,
        help="personality of new clusters that name none (default: %(default)s)",
    )
    add("--strict", action="store_true", help="new clusters behave strictly as their personality")
    add(
        "--store",
        choices=("sqlite", "etcd"),
        default="sqlite",
        help="sqlite: a local file for one coordinator; etcd: shared by several, with one leader",
    )
    add("--etcd", action="append", default=[], metavar="URL", help="etcd endpoint; may be repeated")
    add(
        "--cluster-prefix",
        default="",
        metavar="TEXT",
        help="key prefix in etcd (default: hvlab/LAB)",
    )
    add(
        "--node-folder",
        action="append",
        default=[],
        metavar="DIR",
        help="state folder of a node, which must not contain a witness; may be repeated",
    )
    add(
        "--not-applied-marker",
        type=Path,
        metavar="FILE",
        help="while this file exists, tell clients that the lab lacks changes of its topology",
    )
    add(
        "--etcd-compaction-s",
        type=float,
        default=0.0,
        metavar="SECONDS",
        help="the leader compacts revisions older than this in the whole etcd, also those of "
        "other programs (default: 0, which leaves compaction to etcd)",
    )
    add(
        "--rotate-logs",
        type=Path,
        metavar="DIR",
        help=f"rotate the files *.log in this folder, keeping {OLD_FILES} old copies of each",
    )
    add(
        "--log-size",
        default=os.environ.get(LOG_SIZE_VARIABLE, ""),
        metavar="SIZE",
        help=f"size at which those files rotate; 0 for never (default: ${LOG_SIZE_VARIABLE}, or "
        f"{exact_size(SIZE_BYTES)})",
    )
    add("--log-level", choices=LEVELS, default="info")
    add(
        "--log-format",
        choices=("text", "json"),
        default="text",
        help="log as key=value or as JSON lines",
    )
    add(
        "--ready-fd",
        type=_parse_fd,
        metavar="N",
        help="file descriptor to which a line is written when ready",
    )
    add_secret_option(arg_parser)
    add(
        "--create-secret",
        action="store_true",
        help="create the --secret-file and the token files if they are missing",
    )
    _add_tls_options(arg_parser)
    return arg_parser


def _add_tls_options(arg_parser: argparse.ArgumentParser) -> None:
    add = arg_parser.add_argument_group("TLS and etcd users").add_argument
    add(
        "--api-url",
        type=_parse_api_url,
        metavar="URL",
        help="URL that followers give to clients while this one leads (default: from --api)",
    )
    for option, text in (
        ("--api-cert", "PEM certificate, followed by any intermediates; the API then uses TLS"),
        ("--api-key", "its private key, with mode 600 (default: in the same file)"),
        ("--etcd-ca", "CA certificates for verifying etcd (default: the system's)"),
        ("--etcd-cert", "PEM client certificate for etcd"),
        ("--etcd-key", "its private key, with mode 600 (default: in the same file)"),
        ("--etcd-password-file", "file of mode 600 with the password of --etcd-user"),
    ):
        add(option, type=Path, metavar="FILE", help=text)
    add("--etcd-user", default="", metavar="NAME", help="etcd user to log in as")
    add(
        "--wait-for-etcd",
        action="store_true",
        help="if etcd does not respond at startup, keep trying instead of exiting",
    )


def parse_settings(options: argparse.Namespace) -> Settings:
    """Validate the parsed options and return the settings. Raises ValueError."""
    if not (math.isfinite(options.delay_s) and 0 < options.delay_s <= 60):
        raise ValueError(
            f"invalid --delay-s {options.delay_s}: expected more than 0 and at most 60 seconds"
        )
    if options.threshold is None:
        options.threshold = Personality(options.personality).heartbeat_threshold
    if not 1 <= options.threshold <= 120:
        raise ValueError(f"invalid --threshold {options.threshold}: expected 1 to 120")
    if not 0 <= options.drift_rate <= DRIFT_RATE_MAX:
        raise ValueError(
            f"invalid --drift-rate {options.drift_rate}: expected 0 to {DRIFT_RATE_MAX}"
        )
    if not (options.etcd_compaction_s == 0 or 1 <= options.etcd_compaction_s < math.inf):
        raise ValueError(
            f"invalid --etcd-compaction-s {options.etcd_compaction_s}: expected at least 1 "
            "second, or 0 for no compaction"
        )
    names = [network.name for network in options.network]
    if len(set(names)) != len(names):
        raise ValueError("--network names the same network twice: list each once")
    if (options.store == "etcd") != bool(options.etcd):
        problem = "requires" if options.store == "etcd" else "does not use"
        raise ValueError(
            f"--store {options.store} {problem} --etcd URL: pass both --store etcd and --etcd, or "
            "neither"
        )
    if options.cluster_prefix:
        check_prefix(options.cluster_prefix)
    api_url = options.api_url or ""
    token_file = options.token_file or _default_token_file()
    if options.create_secret:
        if options.secret_file is None:
            raise ValueError("--create-secret requires --secret-file")
        _create_missing(options.secret_file, token_file, options.read_only_token_file)
    return Settings(
        state_dir=options.state_dir,
        lab=options.name,
        leader=options.leader_name,
        listen=tuple(options.listen),
        api=options.api,
        api_names=tuple(
            name.lower() for name in (*options.api_name, urlsplit(api_url).hostname) if name
        ),
        api_url=api_url,
        api_tls=_api_tls(options),
        etcd_credentials=etcd_credentials(
            options.etcd,
            options.etcd_user,
            etcd_ca=options.etcd_ca,
            etcd_cert=options.etcd_cert,
            etcd_key=options.etcd_key,
            etcd_password_file=options.etcd_password_file,
        ),
        waits_for_etcd=options.wait_for_etcd,
        not_applied_marker=options.not_applied_marker,
        networks=tuple(options.network),
        timing=Timing(options.delay_s, options.threshold, options.drift_rate),
        personality=Personality(options.personality),
        strict=options.strict,
        ready_fd=options.ready_fd,
        etcd=tuple(check_endpoint(url) for url in options.etcd),
        cluster_prefix=options.cluster_prefix,
        node_folders=tuple(options.node_folder),
        etcd_compaction_s=options.etcd_compaction_s,
        log_rotation=_log_rotation(options.rotate_logs, options.log_size),
        tokens=load_tokens(token_file, options.read_only_token_file, os.environ),
        cluster_secret=_load_secret(options.secret_file),
    )


def _default_token_file() -> Path | None:
    """As for clients, a token in the environment comes before a file that is named there."""
    name = os.environ.get(TOKEN_FILE_VARIABLE)
    return Path(name) if name and not os.environ.get(TOKEN_VARIABLE, "").strip() else None


def _create_missing(*paths: Path | None) -> None:
    for path in filter(None, paths):
        try:
            create_secret_file(path)
        except OSError as exc:
            raise ValueError(f"cannot create the secret file {path}: {exc.strerror}") from exc


def _load_secret(path: Path | None) -> ClusterSecret:
    if path is None:
        raise ValueError(SECRET_REQUIRED)
    return read_secret(path)


def _api_tls(options: argparse.Namespace) -> ssl.SSLContext | None:
    if options.api_cert is None:
        if options.api_key is not None:
            raise ValueError("--api-key requires --api-cert")
        return None
    if (options.api_url or "").startswith("http:"):
        raise ValueError("with --api-cert, --api-url must start with https://")
    return server_context(options.api_cert, options.api_key)


def _parse_api_url(text: str) -> str:
    with contextlib.suppress(ValueError):
        url = urlsplit(text)
        is_bare = not (url.path.strip("/") or url.query or url.fragment or "@" in url.netloc)
        if url.scheme in ("http", "https") and url.hostname and url.port != 0 and is_bare:
            return f"{url.scheme}://{url.netloc}"
    raise argparse.ArgumentTypeError(
        f"invalid URL {text!r}: expected a value such as https://c1.example.org:8480"
    )


def _log_rotation(folder: Path | None, size: str) -> LogRotation | None:
    if folder is None or size.strip() == "0":
        return None
    if not folder.is_dir():
        raise ValueError(f"--rotate-logs {folder} is not a folder: create it, or correct the path")
    try:
        return LogRotation(folder, parse_size(size) if size.strip() else SIZE_BYTES)
    except ValueError as exc:
        raise ValueError(f"--log-size or {LOG_SIZE_VARIABLE}: {exc}") from None


def _parse_address(text: str) -> tuple[str, int]:
    host, colon, port = text.rpartition(":")
    expected = "expected an address and a port, such as 127.0.0.1:3343"
    try:
        address = ipaddress.ip_address(host.removeprefix("[").removesuffix("]"))
    except ValueError:
        raise argparse.ArgumentTypeError(f"invalid IP address in {text!r}: {expected}") from None
    if not (colon and port.isascii() and port.isdigit() and int(port) <= 65535):
        raise argparse.ArgumentTypeError(
            f"invalid port in {text!r} (the range is 0 to 65535): {expected}"
        )
    mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    if (mapped or address).is_unspecified:
        raise argparse.ArgumentTypeError(
            f"{text!r} is a wildcard address: use the address on one network"
        )
    return str(address), int(port)


def _parse_network(text: str) -> Network:
    name, _, given = text.partition("=")
    try:
        match parse_json(given):
            case {"subnet": str(subnet), "role": int(role), "metric": int(metric), **rest}:
                ipaddress.ip_network(subnet)
                flags = [rest.pop(flag, False) for flag in ("gateway", "auto_metric")]
                vms = [str(rest.pop(key, "")) for key in ("vms", "linux_vms")]
                for vm_subnet in filter(None, vms):
                    ipaddress.ip_network(vm_subnet)
                rate = rest.pop("rate_bytes_per_s", 0)
                links = from_plain(NetworkLinks | None, rest.pop("links", None))
                is_valid = not rest and all(isinstance(flag, bool) for flag in flags)
                if name and role in ROLES and metric >= 0 and is_valid and isinstance(rate, int):
                    gateway, auto = map(bool, flags)
                    return Network(
                        name=NetworkName(name),
                        subnet=subnet,
                        role=role,
                        metric=metric,
                        gateway=gateway,
                        auto_metric=auto,
                        vms=vms[0],
                        linux_vms=vms[1],
                        rate_bytes_per_s=rate,
                        links=links,
                    )
    except ValueError:
        pass  # invalid JSON and an invalid subnet get the same error, below
    raise argparse.ArgumentTypeError(
        f'invalid network {text!r}: expected NAME={{"subnet": "10.0.3.0/24", "role": 0, 1 '
        'or 3, "metric": 900}, optionally with "gateway": true and "auto_metric": true'
    )


def _parse_fd(text: str) -> int:
    try:
        fd = int(text)
        os.fstat(fd)
    except (ValueError, OSError, OverflowError):
        raise argparse.ArgumentTypeError(f"{text!r} is not an open file descriptor") from None
    return fd


def _log_to_stderr(level: str, log_format: str) -> None:
    render: structlog.typing.Processor
    if log_format == "json":
        render = structlog.processors.JSONRenderer()
    elif short_log.is_enabled():
        render = short_log.render
    else:
        render = structlog.processors.LogfmtRenderer(key_order=["timestamp", "level", "event"])
    structlog.configure(
        processors=[
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="iso"),
            structlog.processors.format_exc_info,
            render,
            lambda _logger, _method, line: escape_controls(str(line)),
        ],
        wrapper_class=structlog.make_filtering_bound_logger(getattr(logging, level.upper())),
        logger_factory=structlog.WriteLoggerFactory(lossy(sys.stderr)),
        cache_logger_on_first_use=True,
    )


def main(args: Sequence[str] | None = None) -> int:
    os.umask(0o077)
    given = sys.argv[1:] if args is None else list(args)
    if given[:1] and given[0] in sqlite_backup.COMMANDS:
        return sqlite_backup.main(given)
    arg_parser = build_parser()
    options = arg_parser.parse_args(given)
    try:
        config = parse_settings(options)
    except ValueError as exc:
        arg_parser.error(str(exc))
    _log_to_stderr(options.log_level, options.log_format)
    try:
        uvloop.run(run(config))
    except ClusterError as exc:
        sys.stderr.write(f"coordinator: {exc}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
