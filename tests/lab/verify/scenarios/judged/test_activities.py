from lab.process.clock import steady_time
from lab.verify.recording.fault_impacts import Layout
from lab.verify.scenarios.judged.activities import Activities
from lab.verify.scenarios.judged.verdicts import find_problems
from lab.verify.scenarios.live_commands import parse_live_command


def test_two_losses_of_one_episode_still_add_up_after_its_recovery():
    activities = Activities(None, Layout(), 0, print)
    began_s = steady_time() - 20
    for fault in ("kill node1", *["delay node2 delay=1ms"] * 50, "kill node3"):
        activities.add_fault(parse_live_command(f"fault {fault}"), began_s)

    activities.note_recovery()

    assert not find_problems(activities.all, [], api_outages=[(began_s, began_s + 10)])
