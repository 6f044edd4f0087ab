"""`--hvlab-client`: moves pytest into a network of its own, to be a client of its labs."""

import os
from pathlib import Path

import pytest

from hvlab._shared import CLIENT_NAME_SERVER, private_network
from hvlab.named_clients import LabClients

CAPABILITIES = (
    *(private_network.CAP_NET_ADMIN, private_network.CAP_NET_RAW),
    *(private_network.CAP_SYS_ADMIN, private_network.CAP_SYS_CHROOT),
)
"""For a client's adapter, and for the namespaces of further clients and of xdist's workers."""


def enter_own_network(name: str) -> None:
    """It must come before the imports of the tests, because these may start threads."""
    try:
        if private_network.enter_namespaces(private_network.CLONE_NEWNS):
            private_network.keep_capabilities(CAPABILITIES)
        private_network.use_name_server(CLIENT_NAME_SERVER, "127.0.0.1")
    except OSError as error:
        remedy = private_network.REMEDY
        if len(list(Path("/proc/self/task").iterdir())) > 1:
            remedy = "disable the plugin that has started a thread"
        raise pytest.UsageError(
            f"--hvlab-client cannot create its namespaces ({error.strerror}): {remedy}, or leave "
            "the option out and use the addresses that Lab.wait_for_port returns"
        ) from error
    os.environ["no_proxy"] = os.environ["NO_PROXY"] = "*"
    LabClients.name_of_this_process = name
