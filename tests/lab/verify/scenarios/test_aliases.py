"""Old and standard spellings of scripts mean the same."""

from dataclasses import replace

import pytest

from lab.topology.constants import CLOCK_RATES
from lab.verify.scenarios.aliases import spellings, standard_form
from lab.verify.scenarios.history import find_fault_periods, undo_commands
from lab.verify.scenarios.live.lab import topology_for
from lab.verify.scenarios.script import parse
from lab.verify.scenarios.script_checks import find_error
from lab.verify.scenarios.simulated.runner import SimScenarioRunner

PAIRS = [
    ("freeze node1; thaw node1", "pause-agent node1; unpause node1"),
    ("freeze-node node1; thaw node1", "pause node1; unpause node1"),
    ("kill node1; revive node1", "kill node1; restart node1"),
    ("kill coordinator; revive coordinator", "kill-coordinator; restart coordinator"),
    ("freeze coordinator; rival coordinator", "pause-coordinator; takeover coordinator"),
    ("freeze san; thaw san", "pause-san; unpause san"),
    ("cut node1 san; heal node1 san", "cut-san node1; heal cut-san node1"),
    ("cut-off node1; join node1", "isolate node1; heal isolate node1"),
    ("split node1 node2,c1; heal node1 node2,c1", "partition node1 node2,c1; heal node1 node2,c1"),
    ("mute node1; heal mute node1", "drop-outbound node1; heal drop-outbound node1"),
    ("deafen node1; heal deafen node1", "drop-inbound node1; heal deafen node1"),
    ("blind node1; heal blind node1", "cut-witness node1; heal cut-witness node1"),
    ("witness down; witness up", "witness-down; witness-up"),
    ("force node1; look", "force-quorum node1; sync"),
    ("add node4; weight node1 0", "add-node node4; set-weight node1 0"),
]


def script_of(commands):
    first, second = commands.split("; ")
    volumes = int("san" in commands)
    head = f"with mode NodeAndDiskMajority volumes {volumes}\n0 vm sql01 on node1"
    return parse(f"{head}\n5 {first}\n20 {second}")


def outcome(script):
    runner = SimScenarioRunner(script, is_coded=False)
    log = [line for line in runner.run().splitlines() if " # " not in line]
    history = runner.history()
    return log, history.events, [replace(spell, text="") for spell in find_fault_periods(history)]


@pytest.mark.parametrize(("old", "new"), PAIRS)
def test_both_spellings_give_the_same_run_and_the_same_live_lab(old, new) -> None:
    assert (find_error(script_of(old)), find_error(script_of(new))) == (None, None)
    assert outcome(script_of(old)) == outcome(script_of(new))
    assert topology_for(script_of(old)) == topology_for(script_of(new))


@pytest.mark.parametrize(
    "command", [part for pair in PAIRS for part in "; ".join(pair).split("; ")]
)
def test_every_spelling_translates_back_to_the_standard_form(command) -> None:
    standard = standard_form(command.split())
    variants = spellings(" ".join(standard))

    assert command in variants
    assert all(standard_form(variant.split()) == standard for variant in variants)


def test_a_fault_is_healed_by_either_spelling() -> None:
    assert (
        undo_commands("pause node1")
        == undo_commands("freeze node1")
        == ("unpause node1", "thaw node1")
    )


def test_clock_shorthands_use_the_limits_of_the_clock_rate() -> None:
    rates = [float(standard_form([verb, "node1"])[2]) for verb in ("slow-clock", "fast-clock")]

    assert tuple(rates) == CLOCK_RATES


def test_old_settings_mean_the_same_as_the_standard_ones() -> None:
    old = parse("with weather rough home node1\nanywhere sql01")

    assert old == parse("with noise on coordinator-host node1\nany-node sql01")
    assert (old.settings["noise"], old.any_node_vms) == ("on", {"sql01"})
