"""The simulated witness: one writer wins, timed-out writes may apply, and cuts are per node."""

from typing import Any

from lab.verify.simulation.net import Network
from lab.verify.simulation.store import RequestNoise
from lab.verify.simulation.witness import Failed, ReadResult, SimWitness, witness_path
from lab.verify.simulation.world import World


class Place:
    """A witness and the responses that its clients received."""

    def __init__(self) -> None:
        self.world = World(1)
        self.net = Network(self.world)
        self.witness = SimWitness(self.world, self.net, "/disk")
        self.answers: list[Any] = []

    def read(self, node: str = "node1") -> None:
        self.witness.read(node, self.answers.append)

    def write(self, version: int, record: str, node: str = "node1") -> None:
        self.witness.write_if(node, version, record, self.answers.append)

    def run(self, seconds: float = 5.0) -> list[Any]:
        self.world.run(self.world.now + seconds)
        received, self.answers[:] = list(self.answers), []
        return received


def test_only_one_of_two_writers_of_the_same_version_succeeds() -> None:
    place = Place()
    place.write(0, "mine", "node1")
    place.write(0, "yours", "node2")

    assert sorted(place.run()) == [False, True]
    place.read()
    assert [seen.version for seen in place.run()] == [1]


def test_witness_cut_affects_only_the_cut_node() -> None:
    place = Place()
    place.net.cut(witness_path("node2"))
    place.read("node1")
    place.read("node2")

    seen, failed = place.run()

    assert seen == ReadResult(0, None)
    assert isinstance(failed, Failed)


def test_write_is_applied_even_if_its_response_is_lost() -> None:
    place = Place()
    place.witness.noise = RequestNoise(answer_lost=1.0)
    place.write(0, "mine")

    assert isinstance(place.run()[0], Failed)
    assert place.witness.record == "mine"


def test_delayed_write_loses_to_an_intervening_write() -> None:
    place = Place()
    place.witness.noise = RequestNoise(request_late=1.0, late_s=(5.0, 5.0))
    place.write(0, "late")
    place.witness.noise = SimWitness.RELIABLE
    place.run(3.0)
    place.write(0, "early")

    assert place.run(10.0) == [True]
    assert place.witness.record == "early"


def test_restored_backup_gets_a_higher_version() -> None:
    place = Place()
    place.write(0, "old")
    place.run()
    place.witness.take_backup()
    place.write(1, "new")
    place.run()

    place.witness.restore_backup()

    assert (place.witness.version, place.witness.record) == (3, "old")
