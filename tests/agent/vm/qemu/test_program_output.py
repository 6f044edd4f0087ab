"""A program's output and its exit, as a test is told of them."""

import pytest

from agent.vm.qemu.io.console_log import LOG_BYTES_MAX, ConsoleLog
from agent.vm.qemu.program_exit import describe_exit
from agent.vm.qemu.program_output import BOOTED, RESTORED, program_output
from lab.commands.program_output import read_output
from lab.common.errors import LabError
from protocol.processors import PROCESSORS

STARTS = b"hvlab: the program starts\n"
EXITED = b"hvlab: the program exited with status 1\n"
BOOT = BOOTED + b"hvlab: ready\r\n" + STARTS
LOGS = {
    "failover": (BOOT + b"cut" + BOOT + b"b\r\n", STARTS + b"cut\n" + STARTS + b"b\n"),
    "exit": (BOOT + b"a" + EXITED + b"Power down\n", STARTS + b"a\n" + EXITED),
    "late prompt": (BOOT + b"db:~# \x1b[6na\n", STARTS + b"a\n"),
    "prompt in the root folder": (BOOT + b"db:/# \x1b[6na\n", STARTS + b"a\n"),
    "checkpoint": (BOOT + EXITED + b"off\n" + RESTORED + b"a\n", STARTS + EXITED + b"a\n"),
    "guest of 0.7.0": (RESTORED + b"a\n" + BOOT, b"a\n" + STARTS),
}


@pytest.mark.parametrize(("log", "output"), LOGS.values(), ids=LOGS)
def test_output_has_only_the_runs_of_the_program(log, output):
    assert program_output(log) == output.decode()


def write(folder, output):
    log = ConsoleLog(folder, "db", 1)
    log.add(output)
    log.flush()


def test_later_vm_of_the_same_name_has_its_own_output(tmp_path):
    write(tmp_path, b"a\n")

    assert read_output(tmp_path, "db", seed=1, last_lines=0)["text"] == "a\n"
    assert read_output(tmp_path, "db", seed=2, last_lines=0)["text"] == ""


def test_output_beyond_the_limit_is_refused_but_its_end_is_kept(tmp_path):
    write(tmp_path, b"." * LOG_BYTES_MAX + b"\na\n")
    write(tmp_path, b"b\n")

    with pytest.raises(LabError, match="last_lines"):
        read_output(tmp_path, "db", seed=1, last_lines=0)
    assert read_output(tmp_path, "db", seed=1, last_lines=2)["text"] == "a\nb\n"


@pytest.mark.parametrize(
    ("status", "processor", "named"),
    [
        (139, "Xeon 5500", "139 (SIGSEGV). Last"),
        (255, "Xeon 5500", "255. Last"),
        (132, "Xeon 5500", "processor: Xeon E5-2600 v3"),
        (132, "Opteron 6100", "processor: EPYC 7001"),
        (132, "Xeon Gold 6400", "x86-64-v3"),
    ],
)
def test_exit_names_the_signal_and_the_remedy(status, processor, named):
    assert named in describe_exit(status, b"bye", PROCESSORS[processor])
