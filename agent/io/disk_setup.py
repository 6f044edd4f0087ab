"""Setup of the agent's SAN access from its command-line options."""

import argparse
import json
from pathlib import Path

from agent.io.clock import boottime
from agent.io.disk_loop_bridge import DiskDoor
from agent.storage.iscsi.io.connection import Portal
from agent.storage.iscsi.io.targets import Account, IscsiLuns
from agent.validation.io.disk_tests import TrialDisks
from agent.witness.io.lun import WitnessDisks
from protocol.errors import Refused
from protocol.iscsi.chap import Credentials
from protocol.names import NetworkName


def chosen_disks(
    chosen: argparse.Namespace, state: Path, addresses: dict[NetworkName, str]
) -> DiskDoor:
    """Create the disk loop bridge. Raises `Refused` if the CHAP file is unreadable or invalid."""
    credentials = None if chosen.chap_file is None else _credentials(chosen.chap_file)
    account = Account(chosen.initiator, chosen.target, credentials)
    portals = [Portal(host, port, local) for local, host, port in chosen.portals]
    return DiskDoor(
        state,
        addresses,
        lambda: IscsiLuns(portals, account),
        boottime,
        lambda thread: WitnessDisks(thread, portals, account),
        lambda thread: TrialDisks(thread, portals, account),
    )


def _credentials(path: Path) -> Credentials:
    try:
        words = json.loads(path.read_text())
        return Credentials(str(words["name"]), str(words["secret"]).encode())
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise Refused(
            f"invalid CHAP file {path} ({error!r}): expected JSON with a name and a secret"
        ) from error
