"""How the list of faults follows the lab."""

import json

from lab.faults.effects import Killed, Paused, SanDelay, Starved, WitnessOffline, in_force
from lab.faults.listing import HISTORY_MAX, Listing
from lab.faults.observing import LOCAL_KINDS
from lab.net.fabric.cuts import Cut
from lab.process.procfs import Process

CUT = Cut(host="node1", network="csv")
LOSS = Cut(host="node1", network="csv", share=0.1)


def listing_of(*effects):
    listing = Listing()
    for effect in effects:
        listing.activate(listing.add("some", "fault", {}), [effect], 1.0)
    return listing


def test_later_loss_does_not_reopen_a_cut_link():
    assert CUT in in_force([CUT, LOSS])


def test_pause_of_the_agent_does_not_wake_the_guests_of_a_paused_node():
    (pause,) = in_force([Paused("node1"), Paused("node1", agent_only=True)])

    assert not pause.agent_only


def test_overridden_effect_stays_listed():
    listing = listing_of(LOSS, CUT)

    listing.reconcile(LOCAL_KINDS, [CUT], 2.0)

    assert listing.effects == [LOSS, CUT]


def test_restart_by_another_command_ends_the_kill():
    listing = listing_of(Killed("node1"), SanDelay(0.2))

    listing.reconcile(LOCAL_KINDS, [], 2.0)
    listing.prune(2.0)

    assert [fault.id for fault in listing.faults] == [2]
    assert listing.history[-1]["change"] == "ended"


def test_unlisted_effects_are_detected_once():
    listing = listing_of(Starved("node2"))

    for now in (2.0, 3.0):
        listing.reconcile(LOCAL_KINDS, [Killed("node1"), Paused("node2"), LOSS], now)

    detected = [str(fault) for fault in listing.faults if fault.state == "detected"]
    assert detected == ["kill node1", "packet-loss node1 --network csv"]


def test_history_is_bounded():
    assert len(listing_of(*[CUT] * (HISTORY_MAX + 1)).history) == HISTORY_MAX


def test_list_survives_its_file():
    listing = listing_of(LOSS, WitnessOffline(), Paused("node1", agent_only=True))
    listing.faults[0].holder = Process(7, 9)

    loaded = Listing.load(json.loads(json.dumps(listing.dump())))

    assert loaded == listing
    assert loaded.effects[-1].agent_only
