"""Type checkers need the literal types of the public package, which repeat other tables."""

from typing import get_args, get_type_hints

import pytest
import typer

from coordinator.networks.interfaces import NetworkState
from hvlab import FaultName, Migration, Network, Node, Vm, Witness
from hvlab.faults import HELD_FAULTS, UNDO_COMMANDS, FaultCommand, FaultOptions
from lab.commands.fault_options import EFFECT_OPTIONS
from lab.commands.program import program
from lab.faults.live import LIVE_FAULTS
from lab.faults.options import FIELDS
from protocol.names import NodeState, Outcome, ResourceState, WitnessState
from tests.support import option_types


def test_fault_names_are_the_live_faults_and_the_subcommands():
    subcommands = typer.main.get_command(program("fault")).commands["fault"].commands

    assert set(get_args(FaultName)) == set(LIVE_FAULTS)
    assert {*UNDO_COMMANDS, *get_args(FaultCommand), "add", "arm", "list"} == set(subcommands)


@pytest.mark.parametrize(
    ("kind", "field", "values"),
    [
        (Node, "state", NodeState),
        (Vm, "state", ResourceState),
        (Migration, "outcome", Outcome),
        (Network, "state", NetworkState),
    ],
)
def test_states_are_those_of_the_api(kind, field, values):
    assert set(get_args(get_type_hints(kind)[field])) == {member.value for member in values}


def test_witness_states_are_those_of_the_api():
    states = get_args(get_type_hints(Witness)["state"])

    assert set(states) == {state.name.title() for state in WitnessState}


def test_held_faults_are_those_that_need_a_holder():
    assert {name for name, row in LIVE_FAULTS.items() if row.kind.needs_holder} == HELD_FAULTS


def test_every_option_of_a_fault_has_a_flag_and_a_keyword():
    keywords = {name.removesuffix("_").replace("_", "-") for name in FaultOptions.__annotations__}

    assert EFFECT_OPTIONS.keys() == FIELDS.keys()
    assert keywords >= FIELDS.keys()


def test_options_are_the_fields_of_the_api():
    assert option_types.PATH.read_text() == option_types.text(), "run make docs"
