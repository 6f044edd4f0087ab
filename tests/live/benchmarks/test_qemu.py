"""QEMU as a benchmark baseline, if it is installed."""

from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from agent.memory.io.guest_memory import VmMemory
from agent.vm.io.fill import fill_memory
from hvlab import run_experiment
from lab.bench.experiment.qemu.driver import measure_migration
from lab.bench.experiment.qemu.guests import Qemu
from lab.bench.experiment.qemu.qmp import MULTIFD, PLAIN, QemuConfig, QemuLoad
from lab.common.errors import LabError
from protocol.names import Fill

SMALLEST_BYTES, LINUX_BYTES = 32 << 20, 128 << 20
PLAIN_LINUX = replace(PLAIN, on_linux=True)
BUSY = QemuLoad(20_000_000, 4 << 20)


@pytest.fixture
def qemu(tmp_path: Path) -> Qemu:
    try:
        return Qemu.locate(tmp_path / "compiled")
    except LabError as error:
        pytest.skip(str(error))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("way", "memory_bytes"),
    [(PLAIN, SMALLEST_BYTES), (MULTIFD, SMALLEST_BYTES), (PLAIN_LINUX, LINUX_BYTES)],
    ids=lambda value: getattr(value, "name", ""),
)
async def test_a_guest_that_writes_survives_its_migration(
    qemu: Qemu, way: QemuConfig, memory_bytes: int, tmp_path: Path
) -> None:
    if way.on_linux and qemu.linux is None:
        pytest.skip("the Linux guest image is not built (hvlab image build)")
    with closing(VmMemory.create("qemu-test", memory_bytes)) as content:
        for _ in fill_memory(content, Fill.RANDOM, 7):
            pass

        move = await measure_migration(qemu, way, BUSY, content, tmp_path / "run")

    assert move.wire_bytes > memory_bytes * (0.3 if way.on_linux else 0.9)
    assert 0 < move.gap_s < 5
    assert move.total_s > 0


async def test_missing_qemu_error_says_what_to_install(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HVLAB_QEMU", "no-such-qemu")

    with pytest.raises(LabError, match="install Debian's qemu-system-x86"):
        Qemu.locate(tmp_path)


async def test_missing_linux_kernel_error_says_how_to_install_it(
    qemu: Qemu, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HVLAB_QEMU_LINUX", str(tmp_path / "no-kernel"))

    with pytest.raises(LabError, match="hvlab image build"):
        Qemu.locate(tmp_path).boot(PLAIN_LINUX, BUSY)


@pytest.mark.slow
def test_experiment_compares_hvlab_with_qemu(qemu, tmp_path):
    file = tmp_path / "e.yaml"
    file.write_text(
        "repeats: 1\n"
        "warmup: 0\n"
        "fixed: {memory: 32MiB, rate: 50MB/s, workload: 'uniform:rate=2MB/s,set=4MiB'}\n"
        "factors: {qemu: [off, minimal]}\n"
    )

    result = run_experiment(file, tmp_path / "out")

    ours, theirs = result["migrations"]
    assert theirs["outcome"] == "completed", theirs["reason"]
    assert "QEMU" in result["starts"][0]["versions"]
    assert ours["transfer_s"] > 0.3  # the rate limits both
    assert theirs["transfer_s"] > 0.3


def test_case_for_qemu_is_skipped_without_it(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_QEMU", "no-such-qemu")
    file = tmp_path / "e.yaml"
    file.write_text("repeats: 1\nfixed: {memory: 32MiB, qemu: minimal}\n")

    (run,) = run_experiment(file, tmp_path / "out")["migrations"]

    assert run["outcome"] == "skipped"
    assert "qemu-system-x86" in run["reason"]
