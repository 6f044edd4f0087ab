"""The calls for a container image's program, without a lab."""

import random

import pytest

from coordinator.eventlog.entries import resource_failed
from hvlab import Refused
from hvlab.io.program_exec import exec_script
from hvlab.lab._port_wait import find_exit
from protocol.client.io.program_files import pack_files
from protocol.event_ids import EventId
from protocol.failure_causes import PROGRAM_EXITED
from protocol.program_files import COMPRESSED_BYTES_MAX, CONTENT_BYTES_MAX

EXIT = resource_failed("db", "node1", 1, "It ended.", cause=PROGRAM_EXITED).data(0.0, 1)
CRASH = resource_failed("The program exited with status", "node1", 1, "QEMU died").data(0.0, 1)
NODE_LOST = {"id": EventId.RESOURCE_FAILED, "text": "lost with node node1"}
READY = {"id": EventId.GUEST_READY, "text": ""}


@pytest.mark.parametrize(
    ("earlier", "later", "ends_wait"),
    [
        ([], [EXIT], True),
        ([], [READY, EXIT], True),
        ([], [{**EXIT, "text": "reworded"}], True),
        ([], [CRASH], False),
        ([], [NODE_LOST], False),
        ([EXIT], [], False),
        ([READY], [EXIT], False),
        ([READY], [NODE_LOST, EXIT], True),
    ],
)
def test_only_an_exit_of_the_awaited_boot_ends_a_wait(earlier, later, ends_wait):
    assert bool(find_exit(earlier, later)) is ends_wait


SOURCES = {
    "No such file": "missing.conf",
    "no regular file": ".",
    "as bytes": "port = 1\n",
    "1 MiB": bytes(CONTENT_BYTES_MAX + 1),
    "32 KiB": random.Random(0).randbytes(COMPRESSED_BYTES_MAX),
}


@pytest.mark.parametrize("named", SOURCES)
def test_unusable_file_is_refused(named):
    with pytest.raises(Refused, match=named):
        pack_files({"/a": SOURCES[named]})


@pytest.mark.parametrize("command", ["", [], ["a\0"], ["a" * 9000]])
def test_unusable_command_is_refused(command):
    with pytest.raises(ValueError, match="command"):
        exec_script(command)
