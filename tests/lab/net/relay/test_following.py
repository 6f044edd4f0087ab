"""The relay's model follows an edited topology."""

from lab.net.relay.faults import NetworkPath
from lab.net.relay.network import NetworkModel
from lab.topology.networks import TrafficClass
from lab.topology.topology import parse_topology

TEXT = """\
name: r
networks: {lan: {subnet: 10.0.1.0/24, rate: 1Gbit/s, delay: 50ms}}
nodes: {a: , b: }
"""


def test_links_take_the_new_settings_and_streams_keep_their_order():
    model = NetworkModel(parse_topology(TEXT))
    edited = TEXT.replace("1Gbit/s, delay: 50ms", "80Mbit/s").replace("b: }", "b: , c: }")
    path = NetworkPath("lan", "a", "b")
    model.offer(path, b"first", None, 0.0, is_stream=True)

    model.follow(parse_topology(edited), (), 0.001)
    model.offer(path, b"second", None, 0.001, is_stream=True)

    assert [content for _, content, _ in model.deliver(1.0)] == [b"first", b"second"]
    for path in model.paths():
        impairment = model.path_impairment(path, TrafficClass.MIGRATION)
        assert impairment.rate_bytes_per_s == 10**7
        assert impairment.delay_s == 0
