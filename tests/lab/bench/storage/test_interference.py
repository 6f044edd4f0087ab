"""The report of a migration that competes with a volume's file I/O."""

import io

from rich.console import Console

from lab.bench.storage.interference import (
    RATES,
    Interference,
    InterferenceSamples,
    as_table,
    topology,
)
from lab.report.page import as_rich


def test_each_figure_is_shown_relative_to_its_uncontended_baseline() -> None:
    interference = Interference(1 << 28)
    for measured in interference.found.values():
        measured.disk_alone, measured.disk_beside = [80e6, 80e6], [40e6, 60e6]
        measured.total_alone_s, measured.total_beside_s = [2.0, 2.0], [3.0, 3.0]
        measured.blackout_alone_s, measured.blackout_beside_s = [0.004, 0.004], [0.008, 0.008]
    out = io.StringIO()
    Console(file=out, width=160).print(as_rich(as_table(interference)))

    assert out.getvalue().count("50.0 (40.0 to 60.0)") == len(RATES)
    assert out.getvalue().count("0.62 (0.50 to 0.75)") == len(RATES)
    assert out.getvalue().count("1.50 (1.50 to 1.50)") == len(RATES)
    assert out.getvalue().count("8.00 (8.00 to 8.00)") == len(RATES)
    assert interference.as_data()["vm_bytes"] == 1 << 28


def test_each_rate_limit_has_separate_sample_lists() -> None:
    by_rate = Interference(1 << 28).found

    assert list(by_rate) == list(RATES)
    assert len({id(measured) for measured in by_rate.values()}) == len(RATES)
    assert InterferenceSamples().disk_alone == []


def test_the_volume_and_the_migrations_have_a_network_in_common() -> None:
    lab = topology(320 << 20)

    assert list(lab.networks) == ["management", "csv", "storage"]
    assert lab.nodes["node1"].memory == 320 << 20
