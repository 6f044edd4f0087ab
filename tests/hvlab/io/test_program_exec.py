"""The part of the guest's script that gives a command the settings of the program."""

import json
import subprocess

import pytest

from hvlab.io.program_exec import PROCESS_FILTER
from linux_image.runtime import runtime_config
from protocol.container_image import Program

ODD_TEXT = '"process": {"args": ["é"], "env": }, "linux": {\n\\'
PROGRAM = Program(
    image="db",
    arguments=("sh", ODD_TEXT),
    environment=(f"A={ODD_TEXT}",),
    folder="/a}b",
    uid=70,
    gid=70,
    groups=(5,),
    stop_signal=15,
)


def reverse_keys(pairs):
    return dict(reversed(pairs))


@pytest.mark.parametrize("order", [dict, reverse_keys])
def test_command_gets_all_but_the_arguments_in_any_order_of_keys(order):
    config = json.loads(runtime_config(PROGRAM, "db"), object_pairs_hook=order)
    text = json.dumps(config, ensure_ascii=False).encode()

    members = subprocess.check_output(["sh", "-c", PROCESS_FILTER], input=text)

    process = json.loads(b'{"args": ["id"], ' + members)
    del process["programArgs"]
    assert process == config["process"] | {"args": ["id"]}
