import pytest

from lab.common.errors import TopologyError
from lab.topology.san import witness_lun
from lab.topology.topology import builtin, dump_topology, parse_topology

WITH_SAN = """\
name: lab
networks:
  lan: {subnet: 10.0.1.0/24}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {}, node2: {networks: [lan]}}
san:
  networks: [storage]
  luns:
    - {name: data1, size: 64MiB, use: volume}
    - {name: data2, size: 1GiB}
  chap: {name: hvlab, secret: a-long-enough-secret}
"""


def test_san_section_round_trips_and_hides_its_secret_in_repr() -> None:
    topology = parse_topology(WITH_SAN)

    assert topology.san is not None
    assert [(lun.name, lun.size, lun.use) for lun in topology.san.luns] == [
        ("data1", 64 * 2**20, "volume"),
        ("data2", 2**30, "available"),
    ]
    assert topology.networks_of_san == ("storage",)
    assert parse_topology(dump_topology(topology)) == topology
    assert "a-long-enough-secret" not in repr(topology)


def test_san_defaults_to_the_networks_the_cluster_does_not_use() -> None:
    text = WITH_SAN.replace("  networks: [storage]\n", "")

    assert parse_topology(text).networks_of_san == ("storage",)
    assert parse_topology(text.replace(", role: None", "")).networks_of_san == ("lan", "storage")
    assert builtin("san-four-nodes").networks_of_san == ("storage-a", "storage-b")
    assert builtin("demo").networks_of_san == ()


@pytest.mark.parametrize(
    ("old", "new", "line", "fragment"),
    [
        ("[storage]", "[storag]", 7, "unknown network 'storag': did you mean 'storage'?"),
        ("[storage]", "[]", 7, "the SAN has no portal: list at least one network"),
        ("64MiB", "4KiB", 9, "LUN size of 4096 bytes: expected a multiple of 4096"),
        ("64MiB", "1048577", 9, "invalid LUN size"),
        ("64MiB", "lots", 9, "invalid size 'lots'"),
        ("64MiB", "true", 9, "invalid size True"),
        ("name: data2", "name: data1", 10, "duplicate LUN name 'data1'"),
        ("name: data2", "name: ../data", 10, "invalid LUN name '../data'"),
        ("1GiB}", "1GiB, sise: 3}", 10, "unknown key 'sise' in san.luns"),
        ("use: volume", "use: volum", 9, "did you mean 'volume'"),
        ("a-long-enough-secret", "short", 11, "a CHAP secret must have 12 to 256 bytes"),
        ("chap: {name: hvlab, ", "chap: {", 11, "missing key 'name' in san.chap"),
    ],
)
def test_invalid_san_is_rejected_with_line_and_hint(
    old: str, new: str, line: int, fragment: str
) -> None:
    assert old in WITH_SAN
    text = WITH_SAN.replace(old, new, 1)

    with pytest.raises(TopologyError) as refused:
        parse_topology(text, "lab.yaml")

    message = str(refused.value)
    assert message.startswith(f"lab.yaml, line {line}: "), message
    assert fragment in message, message


def test_a_disk_witness_is_the_lun_of_its_name_if_there_is_one() -> None:
    for name, lun in (("data2", "data2"), ("elsewhere", None)):
        topology = parse_topology(f"{WITH_SAN}quorum: {{witness: {{disk: {name}}}}}\n")
        witness = witness_lun(topology)
        assert (None if witness is None else witness.name) == lun
    assert witness_lun(parse_topology(f"{WITH_SAN}quorum: {{witness: {{share: data2}}}}\n")) is None
    for name in ("san-two-nodes", "san-four-nodes"):
        assert witness_lun(builtin(name)) is not None


@pytest.mark.parametrize(
    ("lun", "size", "fragment"),
    [
        ("data1", "1GiB", "LUN 'data1' is already used as a volume"),
        ("data2", "8MiB", "LUN 'data2' is too small for a witness, which needs 9"),
    ],
)
def test_a_lun_that_cannot_be_the_witness_is_refused(lun: str, size: str, fragment: str) -> None:
    text = WITH_SAN.replace("1GiB", size) + f"quorum: {{witness: {{disk: {lun}}}}}\n"

    with pytest.raises(TopologyError, match=fragment):
        parse_topology(text)
