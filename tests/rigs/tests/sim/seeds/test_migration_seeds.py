"""The output of `make sim`, and message serialization in simulated labs."""

import io
from typing import Any, cast

import pytest
from rich.console import Console

from lab.verify.simulation.cluster import SimCluster, SimConfig
from protocol.errors import ProtocolError
from protocol.messages import HelloRejected
from protocol.names import Step
from tests.rigs.sim.faults.catalog import FAULTS
from tests.rigs.sim.seeds.migration_seeds import MigrationStats, coverage_table
from tests.rigs.sim.seeds.random_faults import CODEC_EVERY, random_config


def test_the_table_of_coverage_fits_80_columns_with_whole_labels() -> None:
    coverage = {(step.value, fault): 1234 for step in Step for fault in FAULTS}
    stats = MigrationStats(faults=0, switchovers=0, coverage=coverage)
    text = io.StringIO()

    Console(file=text, width=80).print(coverage_table([stats]))

    shown = text.getvalue()
    assert "…" not in shown
    assert all(f"\n{fault} " in shown for fault in FAULTS)
    assert all(step.description in shown for step in list(Step)[1:])
    assert shown.count(" 1k") == len(FAULTS) * (len(Step) - 1)


def test_every_tenth_seed_serializes_messages() -> None:
    coded = [seed for seed in range(40) if random_config(seed).use_codec]

    assert len(coded) == 40 // CODEC_EVERY


def test_unserializable_message_is_rejected_when_the_codec_is_on() -> None:
    cluster = SimCluster(1, SimConfig(use_codec=True))

    assert cluster.round_trip(HelloRejected("no")) == HelloRejected("no")
    with pytest.raises(ProtocolError):
        cluster.round_trip(cast(Any, SimConfig()))
