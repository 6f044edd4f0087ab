"""A blocking client for the socket on which the VM switch is asked about link faults."""

import json
from pathlib import Path

from cli.errors import Inconclusive
from lab.net.netns.cuts import Cut
from lab.net.relay.client import REPLY_TIMEOUT_S, exchange_line
from lab.net.vmswitch.config import NAME, control_path, running_switch, socket_path


def is_older_switch(folder: Path) -> bool:
    """Return whether a switch of a release up to 0.7.0 runs, which applies no faults."""
    lacks_control = socket_path(folder).exists() and not control_path(folder).exists()
    return lacks_control and running_switch(folder) is not None


def reload_cuts(folder: Path) -> None:
    """Put the recorded faults in force. A switch that is not running reads them when it starts."""
    _request(folder, "reload")


def read_hits(folder: Path) -> set[Cut]:
    """Return the cuts that have dropped or delayed a frame since the last reload."""
    line = _request(folder, "hits")
    return set(map(Cut.from_dict, json.loads(line)["hits"])) if line else set()


def _request(folder: Path, operation: str) -> bytes:
    """Return the reply, which is empty if no switch runs. Raises Inconclusive on timeout."""
    try:
        return exchange_line(control_path(folder), {"do": operation})
    except (FileNotFoundError, ConnectionError):
        return b""
    except TimeoutError:
        raise Inconclusive(
            f"the VM switch did not reply within {REPLY_TIMEOUT_S:g} s, and may still apply the "
            f"change: see hvlab fault list and hvlab logs {NAME}"
        ) from None
