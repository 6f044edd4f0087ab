"""A short check of heartbeats under migration; `make bench` runs for a minute with 8 GiB."""

from pathlib import Path

from tests.rigs.bench.cluster.heartbeats import CONTROL, Load, measure_heartbeats

SHORT = Load(5.0, (512 << 20,), share=0.99)


def silent(words: str) -> None:
    """Discard progress messages."""


async def test_migrations_do_not_delay_heartbeats(tmp_path: Path) -> None:
    beats = await measure_heartbeats(SHORT, tmp_path, silent)
    assert beats.migrations > 0
    assert beats.problem is None, beats


async def test_with_pages_sent_on_the_event_loop_the_same_check_fails(tmp_path: Path) -> None:
    beats = await measure_heartbeats(SHORT, tmp_path, silent, CONTROL)
    assert beats.problem is not None, beats
