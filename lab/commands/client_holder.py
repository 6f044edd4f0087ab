"""Holds a named client for a test, until its input ends.

`python -m lab.commands.client_holder` speaks the protocol of `hvlab batch --json`. It answers the
line `LAB CONSOLE API NAME IMAGE PLACE` with the client. Either LAB is a lab of processes, or
CONSOLE is the console's container of a Compose lab. PLACE is a member of `Place`.
"""

import os
import shlex
import sys
from dataclasses import asdict

from cli.io.client import Client as Api
from cli.io.runner import run
from lab.commands.labs import enter_lab
from lab.commands.named_clients import ask_for_place
from lab.common.errors import LabError
from lab.containers.client_container import client_container, refuse_image
from lab.net.fabric.client_registry import RunningClient
from lab.net.named_clients.holder import Place, hold_client
from lab.net.named_clients.plan import ClientRequest
from lab.process.replies import print_failure, print_reply

CLIENT_ROLE = 3


def _report(client: RunningClient) -> None:
    print_reply(0, asdict(client))


def _on_client_network(api: str, name: str) -> ClientRequest:
    """The test's own process is a client before the lab has a Linux VM."""
    for network in run(Api(api, timeout_s=10.0).get("/networks")):
        if network["role"] == CLIENT_ROLE:
            return ClientRequest(name=name, beside=network["name"])
    raise LabError("no network allows clients: give one the role ClusterAndClient")


def main(lab: str, console: str, api: str, name: str, image: str, place: str) -> None:
    if console:
        with client_container(console, ask_for_place(api, name), image) as client:
            _report(client)
            sys.stdin.read()
        return
    refuse_image(image)
    record = enter_lab(lab)
    is_beside_lab = Place[place] is Place.BESIDE_LAB
    request = _on_client_network(api, name) if is_beside_lab else ask_for_place(api, name)
    if os.fork():  # a user namespace needs a single thread, and the API's client may have left some
        os.wait()
        return
    hold_client(record, request, Place[place], on_ready=_report, lifeline=sys.stdin.fileno())


if __name__ == "__main__":
    try:
        main(*shlex.split(sys.stdin.readline()))
    except LabError as error:
        print_failure(error)
