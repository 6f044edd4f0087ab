"""The program that follows from an image's configuration and a VM's settings."""

import pytest

from lab.oci.config import Execution, describe
from protocol.container_image import PROGRAM_BYTES_MAX, parse_command, parse_environment
from protocol.errors import Refused

PASSWD = "root:x:0:0::/root:/bin/sh\napp:x:1000:100::/home/app:/bin/sh\n"
GROUP = "users:x:100:\naudio:x:29:other,app\n"


def image(**execution):
    return describe("app:1", Execution(**execution), passwd=PASSWD, group=GROUP)


@pytest.mark.parametrize(
    ("user", "uid", "groups", "home"),
    [
        ("", 0, (0,), "/root"),
        ("app", 1000, (100, 29), "/home/app"),
        ("1000:audio", 1000, (29,), "/home/app"),
        ("7", 7, (0,), "/"),
    ],
)
def test_user_is_looked_up_in_the_image(user, uid, groups, home):
    program = image(User=user).program
    assert program.uid == uid
    assert program.groups == groups
    assert f"HOME={home}" in program.environment


def test_settings_replace_the_command_and_keep_the_entry_point():
    defaults = image(Entrypoint=["start"], Cmd=["old"], Env=["PATH=/opt", "A=1"])
    program = defaults.program_with(parse_environment(["A=b=c"]), parse_command("x '$y z'"))
    assert program.arguments == ("start", "x", "$y z")
    assert program.environment == ("PATH=/opt", "HOME=/root", "A=b=c")


def test_only_tcp_ports_are_the_default():
    assert image(ExposedPorts={"53/udp": {}, "443": {}, "80/tcp": {}}).ports == (80, 443)


@pytest.mark.parametrize(("text", "number"), [("SIGINT", 2), ("3", 3), ("SIGRTMIN+3", 37)])
def test_stop_signal(text, number):
    assert image(StopSignal=text).program.stop_signal == number


@pytest.mark.parametrize(
    ("execution", "named"),
    [
        ({}, "no command"),
        ({"User": "ghost"}, "/etc/passwd"),
        ({"Cmd": ["a\0b"]}, "NUL"),
        ({"Cmd": ["x" * PROGRAM_BYTES_MAX]}, "16 KiB"),
    ],
)
def test_program_that_cannot_start_is_refused(execution, named):
    with pytest.raises(Refused, match=named):
        image(**execution).program_with({}, ())
