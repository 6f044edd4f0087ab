import pytest

from lab.bench.experiment.design import BUILTIN, load_experiment
from lab.bench.experiment.qemu.qmp import (
    LOST,
    MULTIFD,
    PLAIN,
    HeartbeatLog,
    QemuLoad,
    argv,
    check_guest,
    gap_s,
    read_version,
)
from lab.bench.experiment.qemu.settings import qemu_config

MULTIFD_ZSTD, POST_COPY = map(qemu_config, load_experiment(BUILTIN / "qemu.yaml").cases[-2:])
TIGHT = qemu_config(load_experiment(BUILTIN / "goals/blackout.yaml").cases[2])


def heartbeat_log(first: int, count: int, began: float = 0.0, bits: int = 0) -> HeartbeatLog:
    log = HeartbeatLog()
    for number in range(count):
        log.add(began + number * 0.005, bytes([(first + number) & 0x7F | bits]))
    return log


def names(way_capabilities: list[dict[str, object]]) -> list[object]:
    return [word["capability"] for word in way_capabilities]


def test_each_variant_sets_its_qemu_capabilities_and_parameters() -> None:
    assert names([dict(word) for word in PLAIN.capabilities]) == ["events"]
    assert names([dict(word) for word in POST_COPY.capabilities]) == ["events", "postcopy-ram"]
    assert MULTIFD.parameters["multifd-channels"] == 2
    assert MULTIFD_ZSTD.parameters["multifd-compression"] == "zstd"
    assert TIGHT.parameters["downtime-limit"] == 5


def test_guest_args_are_pages_per_tick_and_working_set_pages() -> None:
    load = QemuLoad(20_000_000, 64 << 20)

    assert load.guest_args == "5 16384"
    assert load.sweep_s == pytest.approx(3.36, rel=0.01)
    assert QemuLoad().guest_args == "0 0"


def test_qemu_argv_has_memory_kernel_and_qmp_socket() -> None:
    args = argv(
        "qemu",
        ("1024", "memory-backend-ram,id=ram0"),
        ("-kernel", "k"),
        {"beats": "b", "qmp": "q"},
    )

    assert args[args.index("-m") + 1] == "size=1024B"
    assert "pc,memory-backend=ram0" in args
    assert args[args.index("-kernel") + 1] == "k"
    assert "unix:q,server=on,wait=off" in args


def test_gap_is_from_last_source_heartbeat_to_first_target_heartbeat() -> None:
    assert gap_s(heartbeat_log(0, 3, 1.0), heartbeat_log(3, 2, 1.05)) == pytest.approx(0.04)


def test_guest_check_passes_if_the_counter_continues() -> None:
    assert check_guest(heartbeat_log(120, 10), heartbeat_log(2, 5, 1.0)) == ""


@pytest.mark.parametrize(
    ("target", "why"),
    [
        (HeartbeatLog(), "no heartbeat"),
        (heartbeat_log(9, 3), "4 was followed by 9"),
        (heartbeat_log(5, 3, bits=LOST), "corrupted page"),
    ],
)
def test_guest_check_fails_on_silence_lost_state_or_lost_page(
    target: HeartbeatLog, why: str
) -> None:
    assert why in check_guest(heartbeat_log(0, 5), target)


def test_debian_qemu_version_string_is_parsed() -> None:
    text = "QEMU emulator version 10.0.2 (Debian 1:10.0.2+ds-2)\nCopyright"

    assert read_version(text) == (10, 0)
    with pytest.raises(ValueError, match="no QEMU version"):
        read_version("command not found")
