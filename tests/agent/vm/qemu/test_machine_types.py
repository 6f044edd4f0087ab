"""A node prefers the oldest machine type that its QEMU has not deprecated."""

from agent.vm.qemu.machine_types import types_in_listing, types_in_program

LISTING = b"""Supported machines are:
pc-i440fx-8.2        Standard PC (i440FX + PIIX, 1996)
pc-i440fx-8.1        Standard PC (i440FX + PIIX, 1996) (deprecated)
pc-i440fx-7.2        Standard PC (i440FX + PIIX, 1996) (deprecated)
pc-i440fx-7.1        Standard PC (i440FX + PIIX, 1996) (deprecated)
pc                   Standard PC (i440FX + PIIX, 1996) (alias of pc-i440fx-11.1)
pc-i440fx-11.1       Standard PC (i440FX + PIIX, 1996) (default)
pc-q35-11.1          Standard PC (Q35 + ICH9, 2009)
"""


def test_deprecated_types_come_last():
    versions = [name.removeprefix("pc-i440fx-") for name in types_in_listing(LISTING)]

    assert versions == ["8.2", "11.1", "8.1", "7.2"]


def test_program_file_is_trusted_only_while_it_cannot_have_deprecated_a_type():
    content = b"pc-i440fx-10.0\0pc-i440fx-7.2-machine\0pc-i440fx-7.2\0pc-i440fx-6.2\0"

    assert types_in_program(content) == ("pc-i440fx-7.2", "pc-i440fx-10.0")
    assert types_in_program(content + b"pc-i440fx-10.2\0") == ()
