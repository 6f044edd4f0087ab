"""Reading a Linux guest's heartbeat and data from samples of its memory."""

import pytest

from agent.vm.qemu.integration import (
    LOST_AFTER_S,
    FileSystems,
    IntegrationMonitor,
    read_file_systems,
)
from protocol.messages.power import NO_CONTACT, GuestHeartbeat, GuestReport


def line(beat, addresses=b" 10.0.1.7", name=b"web"):
    return b"hvlab-is1\t%d\t%s\t%s\t%d\nrest of the page" % (beat, addresses, name, beat)


def after_silence(samples, ran_s=1.0, waited_s=0.0, throttle=0.0):
    """Return a monitor that has seen one beat, and then `samples` samples without another."""
    monitor = IntegrationMonitor()
    for number in range(samples + 1):
        monitor.sample(line(1), 500 + number * ran_s, 70 + number * waited_s, throttle)
    return monitor


def test_line_gives_heartbeat_name_and_addresses():
    report = IntegrationMonitor().sample(line(1, b" 10.0.1.7 10.0.2.8"), 0, 0, 0)

    assert report == GuestReport(GuestHeartbeat.OK, "web", ("10.0.1.7", "10.0.2.8"))


def test_silent_guest_is_lost_until_its_next_beat():
    assert after_silence(int(LOST_AFTER_S) - 1).report.heartbeat is GuestHeartbeat.OK
    monitor = after_silence(int(LOST_AFTER_S))

    assert (monitor.report.heartbeat, monitor.report.name) == (GuestHeartbeat.LOST, "web")
    assert monitor.sample(line(2), 600, 70, 0).heartbeat is GuestHeartbeat.OK


@pytest.mark.parametrize(
    "conditions",
    [
        {"samples": 1000, "ran_s": 0.0},
        {"samples": 60, "waited_s": 0.95},
        {"samples": 60, "throttle": 0.9},
        {"samples": 2, "ran_s": 300.0},
    ],
    ids=["paused", "host-is-loaded", "throttled", "node-stood-still"],
)
def test_time_in_which_guest_could_not_run_does_not_count(conditions):
    assert after_silence(**conditions).report.heartbeat is GuestHeartbeat.OK


def test_hung_guest_on_loaded_host_is_lost_later():
    assert after_silence(110, waited_s=2.0).report.heartbeat is GuestHeartbeat.LOST


def test_rebooting_guest_has_no_contact_however_long_it_takes():
    monitor = after_silence(3)

    reports = {monitor.sample(bytes(1024), 600 + second, 70, 0) for second in range(100)}

    assert reports == {NO_CONTACT}


def test_half_written_line_keeps_last_report():
    monitor = after_silence(0)

    assert monitor.sample(b"hvlab-is1\t2\t 10.0.1.7\twXb\t1\n", 501, 70, 0).name == "web"


def test_invalid_addresses_and_control_characters_are_dropped():
    report = IntegrationMonitor().sample(line(1, b"<b> 10.0.1.7 \xff", b"a\x1b[2Jb"), 0, 0, 0)

    assert (report.name, report.addresses) == ("a[2Jb", ("10.0.1.7",))


@pytest.mark.parametrize(
    ("rest", "is_ready"), [(b"ready\t1\t7\n", True), (b"ready\t0\t7\n", False), (b"\xf0", None)]
)
def test_readiness_is_unknown_for_a_guest_of_an_earlier_release(rest, is_ready):
    lines = line(7).replace(b"rest", rest)

    assert IntegrationMonitor().sample(lines, 0, 0, 0).is_ready is is_ready


@pytest.mark.parametrize(
    ("rest", "ports"),
    [(b"ports\t 22 81\t7\n", (22, 81)), (b"ports\t\t7\n", ()), (b"ports\t 22\t6\n", None)],
)
def test_ports_count_only_with_the_current_beat(rest, ports):
    lines = b"hvlab-is1\t7\t\tweb\t7\nready\t1\t7\n" + rest

    assert IntegrationMonitor().sample(lines, 0, 0, 0).ports == ports


FOUR_LINES = b"hvlab-is1\t7\t\tweb\t7\nready\t1\t7\nports\t 22\t7\nstate\t0\t\t5\t7\n"


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (FOUR_LINES + b"files\tfrozen\t7\n", FileSystems.FROZEN),
        (FOUR_LINES + b"files\tfrozen\t6\n", None),
        (FOUR_LINES, FileSystems.UNSUPPORTED),
        (b"hvlab-is1\t7\t\tweb\t7\n", FileSystems.UNSUPPORTED),
        (bytes(100), None),
    ],
    ids=["whole", "torn", "of-0.9.0", "before-0.7.0", "booting"],
)
def test_state_of_the_file_systems_is_read_only_from_a_whole_report(lines, expected):
    assert read_file_systems(lines) is expected
