"""Asks the relay of a running lab: one line there, one line back."""

import json
import socket
from typing import Any

from cli.errors import Inconclusive
from lab.errors import LabError
from lab.home import LabRecord
from protocol.io.unix_path import short_path

ANSWER_WITHIN_S = 5.0


def ask_relay(record: LabRecord, request: dict[str, Any]) -> dict[str, Any]:
    """Its answer; LabError if it refuses or does not run, Inconclusive if it is silent."""
    try:
        with socket.socket(socket.AF_UNIX) as sock:
            sock.settimeout(ANSWER_WITHIN_S)
            with short_path(record.relay_socket) as place:
                sock.connect(place)
            sock.sendall(json.dumps(request).encode() + b"\n")
            with sock.makefile("rb") as lines:
                line = lines.readline()
    except TimeoutError:
        raise Inconclusive(f"the relay did not answer within {ANSWER_WITHIN_S:g} s") from None
    except OSError as exc:
        raise LabError(
            f"the relay of lab {record.name!r} does not listen ({exc.strerror or exc}): "
            "see hvlab logs relay, then start the lab again"
        ) from exc
    if not line:
        raise LabError("the relay closed the connection without an answer: see hvlab logs relay")
    answer: dict[str, Any] = json.loads(line)
    if "error" in answer:
        raise LabError(f"the relay refuses: {answer['error']}")
    return answer
