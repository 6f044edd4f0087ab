"""`create_vm` takes the names of topologies and of the command."""

import inspect

import pytest
import typer.main

from cli.commands.vm import vm
from hvlab import Lab
from hvlab.lab._new_vm import translate
from hvlab.options import VmOptions
from lab.topology.topology import Vm

KNOWN = {*VmOptions.__annotations__, *inspect.signature(Lab.create_vm).parameters}


def test_every_key_of_a_topology_is_known():
    assert Vm.model_fields.keys() - KNOWN == set()


def test_every_option_of_the_command_is_known():
    parameters = typer.main.get_command(vm).commands["create"].params
    names = {parameter.opts[0].removeprefix("--").replace("-", "_") for parameter in parameters}

    # The command has --help-all only once this process has built the whole program.
    assert names - KNOWN - {"help_all"} == {"api", "json"}


@pytest.mark.parametrize(
    ("options", "fields"),
    [
        ({"disks": ["2MiB"], "disk": "1MiB"}, {"disks": ["1MiB", "2MiB"]}),
        ({"disk": ["1MiB", "2MiB"]}, {"disks": ["1MiB", "2MiB"]}),
        ({"parent": "Volume1/base.vhd"}, {"parents": ["Volume1/base.vhd"]}),
        ({"dynamic_disks": True}, {"disk_kind": "dynamic"}),
        ({"no_ha": True, "off": True}, {"ha": False, "start": False}),
        ({"no_ha": False, "no_wait": True, "disk": None}, {}),
    ],
)
def test_names_become_fields_of_the_request(options, fields):
    assert translate(options).fields == fields


def test_contradiction_is_refused():
    with pytest.raises(ValueError, match="start=True"):
        translate({"off": True, "start": True})
