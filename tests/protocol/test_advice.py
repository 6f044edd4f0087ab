"""Advised commands reach a shell as the words that were meant."""

import shlex

import pytest

from protocol.advice import advise


@pytest.mark.parametrize("name", ["db", "my db", "it's $HOME; *"])
def test_name_stays_one_argument(name):
    assert shlex.split(advise("vm start", name)) == ["hvlab", "vm", "start", name]


def test_name_is_not_taken_for_an_option():
    assert advise("vm start", "-x") == "hvlab vm start -- -x"
    assert advise("up --name", "-x") == "hvlab up --name -x"
    assert advise("vm delete", "-x", keep_disks=True) == "hvlab vm delete --keep-disks -- -x"


def test_options_follow_the_arguments():
    command = advise("vm move-storage", "my db", to="node1:/My VMs")

    assert command == "hvlab vm move-storage 'my db' --to 'node1:/My VMs'"
