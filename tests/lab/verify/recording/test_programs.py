"""The recorder notes the exit of a program that restarted between two samples."""

from types import SimpleNamespace

import pytest

from lab.process.procfs import TICKS_PER_S, Process
from lab.verify.recording import programs
from lab.verify.recording.file import ChangeFilter
from lab.verify.recording.programs import ProgramRecorder


def lab_with(process):
    coordinator = SimpleNamespace(name="coordinator", process=process)
    return SimpleNamespace(nodes=(), coordinators=(coordinator,), stores=(), sans=(), relays=())


def test_restart_between_two_samples_leaves_an_exit_before_the_new_start(monkeypatch):
    monkeypatch.setattr(programs, "process_state", lambda _process: "runs")
    monkeypatch.setattr(programs, "boottime", lambda: 52.0)
    lines = []
    recorder = ProgramRecorder(ChangeFilter(lines.append))
    old, new = Process(100, 10 * TICKS_PER_S), Process(200, 51 * TICKS_PER_S)

    recorder.sample(lab_with(old), 1_000.0)
    recorder.sample(lab_with(new), 1_002.0)
    recorder.sample(lab_with(new), 1_004.0)

    assert [line.does for line in lines] == ["runs", "gone", "runs"]
    assert [line.at for line in lines] == pytest.approx([1_000.0, 1_001.0, 1_002.0])
