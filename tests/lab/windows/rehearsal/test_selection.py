"""Which cases run under a limit, in a shard or by name, and what is listed as not tried."""

from dataclasses import replace

import pytest

from cli.errors import UsageError
from lab.windows.rehearsal.selection import Selection, Shard
from tests.lab.windows.rehearsal.runs import DRAIN, DRAINED, PATCHED, RESTART, call, event, run

REQUIRED_CASES = 12
"""Those of PATCHED in 0.3.0."""

RETRIED = run(calls=[replace(DRAIN, result="failed", fault="call-fails"), DRAIN])


def choose(clean, cases_max=100, **options):
    return Selection(cases_max=cases_max, **options).choose(clean)


def names(agenda):
    return [case.name for case in agenda.cases]


def reasons(agenda):
    return {each.fault: each.reason for each in agenda.not_tried}


def test_limit_that_held_the_required_cases_still_lets_a_script_pass():
    agenda = choose(PATCHED, REQUIRED_CASES)

    assert agenda.problem == ""
    assert "interrupted@Restart-Computer:2" in names(agenda)
    assert "--max-cases" in reasons(agenda)["3 more cases"]
    assert "--max-cases" in choose(PATCHED, REQUIRED_CASES - 1).problem


def test_last_pass_of_a_loop_is_not_required():
    once = choose(run(calls=[RESTART]))

    assert choose(run(calls=[RESTART, RESTART]), len(once.cases)).problem == ""


def test_room_under_the_limit_goes_to_the_likeliest_case():
    assert names(choose(PATCHED, REQUIRED_CASES + 1))[1] == "no-room@node2"


@pytest.mark.parametrize("count", [1, 2, 3, 7, 50])
def test_shards_run_each_case_once(count):
    shards = [choose(PATCHED, shard=Shard(number, count)) for number in range(1, count + 1)]

    assert sorted(name for shard in shards for name in names(shard)) == sorted(
        names(choose(PATCHED))
    )


@pytest.mark.parametrize("number", [1, 2, 3])
def test_shard_does_not_depend_on_the_chosen_node_or_on_other_calls(number):
    def faults(clean):
        cases = choose(clean, shard=Shard(number, 3)).cases
        return [case.family() for case in cases if case.fault != "read-fails"]

    to_own_node = [PATCHED.events[0], event(1.2, 20418, "node1", "vm1")]
    with_a_poll = [DRAIN, call(9, "Get-VM", at=1.5), RESTART]

    assert faults(replace(PATCHED, events=to_own_node, calls=with_a_poll)) == faults(PATCHED)


@pytest.mark.parametrize("text", ["", "2", "0/2", "3/2", "1/0", "-1/2", "1/2/3", "a/b", "1/2\n"])
def test_invalid_shard_is_refused(text):
    with pytest.raises(UsageError, match="--shard"):
        Shard.parse(text)


def test_follow_up_is_run_by_the_worker_that_has_found_it():
    agenda = choose(DRAINED)
    assert "retried" in reasons(agenda)["keeps-failing"]

    taken = []
    for case in agenda.take():
        taken.append(case.name)
        agenda.follow_up(DRAINED, case, RETRIED)

    assert taken.count("keeps-failing@Suspend-ClusterNode:1") == 1
    assert "keeps-failing" not in reasons(agenda)


def test_faults_that_do_not_fit_are_listed_with_the_reason():
    not_tried = reasons(choose(DRAINED))

    assert "restarts no node" in not_tried["stays-down"]
    assert not not_tried.keys() & {"migration-fails", "source-dies"}


def test_only_a_case_that_is_not_required_may_give_no_result():
    agenda = choose(DRAINED)
    cases = {case.fault: case for case in agenda.cases}

    assert not agenda.drop(cases["call-fails"], "it missed")
    assert agenda.drop(cases["vm-off"], "it missed")
    assert reasons(agenda)["vm-off@vm1"] == "it missed"


def test_unknown_case_is_refused_with_the_known_ones():
    with pytest.raises(UsageError, match="call-fails@Suspend-ClusterNode:1"):
        choose(DRAINED, names=["call-fails@Stop-VM:1"])
