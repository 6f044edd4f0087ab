"""The program of a named client's container. See `client_container`.

Without an argument, it speaks the protocol of `hvlab batch --json`: it answers a `ClientRequest`
with the client, which it holds until its input ends. With a name, it is a Compose service.
"""

import json
import os
import pwd
import shlex
import sys
import time
from dataclasses import asdict
from typing import NoReturn

from lab.common.errors import LabError
from lab.containers.guests import SWITCH_ENVIRONMENT
from lab.deploy.shared_folder import FOLDER
from lab.net.fabric.switch_config import read_networks, switch_folder
from lab.net.named_clients.holder import NoSwitch, Place, hold_client
from lab.net.named_clients.plan import ClientRequest
from lab.process.home import LabRecord, read_record
from lab.process.replies import print_failure, print_reply
from protocol.io.private_network import CAP_NET_ADMIN, CAP_NET_RAW, become_user, keep_capabilities

RETRY_INTERVAL_S = 1.0


def _hold_for_host(lab: LabRecord) -> None:
    (text,) = shlex.split(sys.stdin.readline())
    hold_client(
        lab,
        ClientRequest(**json.loads(text)),
        Place.CONTAINER,
        on_ready=lambda client: print_reply(0, asdict(client)),
        lifeline=sys.stdin.fileno(),
    )


def _hold_as_service(lab: LabRecord, name: str) -> NoReturn:
    """Attach again after a restart of the console, as other containers use this one's network."""
    networks = read_networks(switch_folder(lab.state_dir))
    if not networks:
        raise LabError("no network allows clients: give one the role ClusterAndClient")
    never_readable, _ = os.pipe()
    while True:
        try:
            hold_client(
                lab,
                ClientRequest(name=name, beside=networks[0].name),
                Place.CONTAINER,
                on_ready=lambda client: print(f"{name} has {client.address}", flush=True),
                lifeline=never_readable,
            )
        except NoSwitch as error:
            print(error, file=sys.stderr, flush=True)
            time.sleep(RETRY_INTERVAL_S)


def main(name: str = "") -> None:
    owner = pwd.getpwnam("hvlab")
    become_user(owner.pw_uid, owner.pw_gid)
    keep_capabilities((CAP_NET_ADMIN, CAP_NET_RAW))
    os.environ.update(SWITCH_ENVIRONMENT)
    lab = read_record(FOLDER)
    if lab is None:
        raise LabError("the lab's folder is missing: give this container the console's volumes")
    if name:
        _hold_as_service(lab, name)
    _hold_for_host(lab)


if __name__ == "__main__":
    try:
        main(*sys.argv[1:2])
    except LabError as error:
        print_failure(error)
        sys.exit(error.exit_code)
