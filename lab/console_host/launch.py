"""The console's listening socket, tokens and address, and starting it along with a lab."""

import asyncio
import contextlib
import errno
import os
import secrets
import socket
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import urlencode

from cli.docker_commands import compose_project
from console.model.access import Tokens, derive
from lab.common.errors import LabError
from lab.deploy.console_record import running_console, write_console
from lab.deploy.tokens import TOKEN_BYTES, create_secret, token_path
from lab.process.home import LabRecord, find_record
from lab.process.spawn import kill, spawn, wait_until_ready
from protocol.tokens import TOKEN_VARIABLE, parse_token

LOOPBACK = "127.0.0.1"
DEFAULT_PORT = 8481
READY_TIMEOUT_S = 60.0


def listen(address: str = LOOPBACK, port: int | None = None) -> socket.socket:
    """Return a listening socket. Without `port`, use DEFAULT_PORT or, if that is taken, any."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    try:
        listener = socket.create_server(
            (address, DEFAULT_PORT if port is None else port), family=family
        )
    except OSError as exc:
        if port is None and exc.errno == errno.EADDRINUSE:
            return listen(address, 0)
        is_port = exc.errno in (errno.EADDRINUSE, errno.EACCES)
        remedy = "choose another --port" if is_port else "give --listen an address of this machine"
        reason = os.strerror(exc.errno) if exc.errno and exc.errno > 0 else exc.strerror
        raise LabError(
            f"the console cannot listen on {address}, port {port or DEFAULT_PORT} ({reason}): "
            f"{remedy}"
        ) from exc
    if compose_project(os.environ):
        # As `HOST_ONLY` of the other containers. Scripts in this one still reach the network.
        listener.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, 1)
    return listener


def base_url(listener: socket.socket) -> str:
    host, port = listener.getsockname()[:2]
    host = {"0.0.0.0": LOOPBACK, "::": "::1"}.get(host, host)
    return f"http://[{host}]:{port}" if ":" in host else f"http://{host}:{port}"


def login_url(base: str, token: str) -> str:
    return f"{base.rstrip('/')}/?{urlencode({'token': token})}"


def _read_token(path: Path) -> str:
    try:
        token = parse_token(path.read_text(encoding="utf-8-sig", errors="replace"), str(path))
    except OSError as exc:
        raise LabError(f"cannot read the token file {path}: {exc.strerror}") from exc
    except ValueError as exc:
        raise LabError(str(exc)) from exc
    if not token:
        raise LabError(f"the token file {path} is empty: write a token to it, or delete it")
    return token


def load_tokens(record: LabRecord | None, token_file: Path | None = None) -> Tokens:
    """Return the login tokens: from `token_file`, the lab or the environment, or else new ones."""
    if token_file is not None:
        if not token_file.exists():
            create_secret(token_file)
        full = _read_token(token_file)
        if (mode := token_file.stat().st_mode & 0o777) & 0o077:
            raise LabError(
                f"other users have access to the token file {token_file} (mode {mode:o}): run "
                "chmod 600 on it"
            )
    elif record is not None and token_path(record.state_dir, read_only=False).exists():
        paths = (token_path(record.state_dir, read_only=flag) for flag in (False, True))
        return Tokens(*map(_read_token, paths))
    else:
        try:
            full = parse_token(os.environ.get(TOKEN_VARIABLE, ""), TOKEN_VARIABLE)
        except ValueError as exc:
            raise LabError(str(exc)) from exc
        full = full or secrets.token_hex(TOKEN_BYTES)
    return Tokens(full, derive(full, "read-only console"))


def api_urls(record: LabRecord) -> Sequence[str]:
    """Return the current URLs of the lab's coordinators; none once the lab has been removed."""
    with contextlib.suppress(LabError):
        if (now := find_record(record.state_dir)) is not None:
            return [
                coordinator.ready["api"]
                for coordinator in now.coordinators
                if coordinator.ready.get("api")
            ] or [url for url in (now.api,) if url]
    return []


def has_desktop() -> bool:
    """Return whether a graphical browser can be expected. Otherwise Python starts a text one."""
    return any(os.environ.get(name) for name in ("DISPLAY", "WAYLAND_DISPLAY", "BROWSER"))


def open_browser(url: str) -> None:
    """Open `url` from a process of its own, so that the browser outlives the console."""
    subprocess.run(
        ["/bin/sh", "-c", '"$0" -I -m webbrowser -t "$1" &', sys.executable, url],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
        check=False,
    )


async def start_console(record: LabRecord, listener: socket.socket, *, browser: bool) -> str:
    """Start a console for the lab in the background, unless it has one. Return the login address.

    The caller opens `listener` before it enters a rootless lab's namespaces, where no browser could
    reach it. This closes it.
    """
    with listener:
        if (running := running_console(record.state_dir)) is not None:
            return running[1]
        url = login_url(base_url(listener), load_tokens(record).full)
        argv = [sys.executable, "-m", "lab", "console", "--name", record.name]
        argv += ["--listen-fd", str(listener.fileno()), *(() if browser else ("--no-browser",))]
        log = record.log_path("console")
        started = spawn("the console", argv, log, inherit=(listener.fileno(),))
    try:
        write_console(record.state_dir, started.process, url)
        await wait_until_ready(started, READY_TIMEOUT_S)
    except (Exception, asyncio.CancelledError):
        await kill([started.process])
        raise
    return url
