"""A blocking client for the socket on which the VM switch takes requests."""

import json
from pathlib import Path

from cli.errors import Inconclusive
from lab.net.fabric.cuts import Cut
from lab.net.fabric.switch_config import NAME, control_path
from lab.net.relay.client import REPLY_TIMEOUT_S, exchange_line
from protocol.advice import advise


def reload_cuts(folder: Path) -> None:
    """Put the recorded faults in force. A switch that is not running reads them when it starts."""
    _request(folder, "reload")


def read_hits(folder: Path) -> set[Cut]:
    """Return the cuts that have dropped or delayed a frame since the last reload."""
    line = _request(folder, "hits")
    return set(map(Cut.from_dict, json.loads(line)["hits"])) if line else set()


def probe_port(folder: Path, address: str, port: int) -> bool:
    """Return whether the guest at `address` listens on `port` now."""
    line = _request(folder, "probe", address=address, port=port)
    return bool(line and json.loads(line)["listens"])


def forget_traffic(folder: Path) -> None:
    """Close the clients' connections, and drop the consoles' history and the held frames."""
    _request(folder, "forget-traffic")


def is_open_to_clients(folder: Path) -> bool:
    line = _request(folder, "is-open")
    return not line or bool(json.loads(line)["is_open"])


def _request(folder: Path, operation: str, **arguments: object) -> bytes:
    """Return the reply, which is empty if no switch runs. Raises Inconclusive on timeout."""
    try:
        return exchange_line(control_path(folder), {"do": operation, **arguments})
    except (FileNotFoundError, ConnectionError):
        return b""
    except TimeoutError:
        raise Inconclusive(
            f"the VM switch did not reply within {REPLY_TIMEOUT_S:g} s, and may still apply the "
            f"change: see hvlab fault list and {advise('logs', NAME)}"
        ) from None
