"""Heartbeats under migrations, the short way; `make bench` measures for a minute, with 8 GiB."""

from pathlib import Path

from lab.bench.cluster.heartbeats import CONTROL, Load, measure_heartbeats

SHORT = Load(5.0, (512 << 20,), share=0.99)


def silent(words: str) -> None:
    """Nobody listens to the progress of a test."""


async def test_heartbeats_do_not_suffer_from_migrations(tmp_path: Path) -> None:
    beats = await measure_heartbeats(SHORT, tmp_path, silent)
    assert beats.migrations > 0
    assert beats.problem is None, beats


async def test_with_pages_sent_on_the_event_loop_the_same_check_fails(tmp_path: Path) -> None:
    beats = await measure_heartbeats(SHORT, tmp_path, silent, CONTROL)
    assert beats.problem is not None, beats
