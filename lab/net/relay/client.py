"""A blocking client for the relay's control socket: one JSON line per request and reply."""

import json
import socket
from pathlib import Path
from typing import Any

from cli.errors import Inconclusive
from lab.common.errors import LabError
from lab.process.home import LabRecord
from protocol.io.unix_path import short_path

REPLY_TIMEOUT_S = 5.0


def exchange_line(control: Path, request: dict[str, Any]) -> bytes:
    """Send a request to a UNIX socket, and return the line of its reply. Raises OSError."""
    with socket.socket(socket.AF_UNIX) as sock:
        sock.settimeout(REPLY_TIMEOUT_S)
        with short_path(control) as path:
            sock.connect(path)
        sock.sendall(json.dumps(request).encode() + b"\n")
        with sock.makefile("rb") as lines:
            return lines.readline()


def request_relay(record: LabRecord, request: dict[str, Any]) -> dict[str, Any]:
    """Send a request and return the reply.

    Raises LabError if the relay rejects it or is not running, and Inconclusive on timeout.
    """
    try:
        line = exchange_line(record.relay_socket, request)
    except TimeoutError:
        raise Inconclusive(f"the relay did not reply within {REPLY_TIMEOUT_S:g} s") from None
    except OSError as exc:
        raise LabError(
            f"cannot reach the relay of lab {record.name!r} ({exc.strerror or exc}): see hvlab "
            "logs relay, then restart the lab"
        ) from exc
    if not line:
        raise LabError("the relay closed the connection without replying: see hvlab logs relay")
    reply: dict[str, Any] = json.loads(line)
    if "error" in reply:
        raise LabError(f"the relay rejected the request: {reply['error']}")
    return reply
