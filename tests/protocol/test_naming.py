"""Comparison, lookup, validity and escaping of names."""

import sys

import pytest

from protocol.naming import (
    escape_controls,
    file_key,
    file_name,
    is_vm_name,
    name_key,
    resolve,
    same_file,
    same_name,
)


def test_names_compare_without_case_and_unicode_form():
    assert same_name("Caf\u00e9 01", "CAFE\u0301 01")
    assert not same_name("Caf\u00e9", "Cafe")


def test_names_that_share_a_folder_on_a_volume_are_the_same_name():
    cased = [char for char in map(chr, range(sys.maxunicode + 1)) if char.upper() != char]
    assert [char for char in cased if name_key(char) != name_key(file_key(char))] == []


@pytest.mark.parametrize(
    ("name", "other"), [("Ärger.VHD", "äRGER.vhd"), ("\u017faved", "Saved"), ("\u0131", "i")]
)
def test_names_of_one_file(name, other):
    assert same_file(name, other)


@pytest.mark.parametrize(
    ("name", "other"), [("Straße", "Strasse"), ("Caf\u00e9", "Cafe\u0301"), ("\u212a", "k")]
)
def test_names_of_different_files(name, other):
    assert not same_file(name, other)


def test_lookup_returns_stored_spelling_unless_ambiguous():
    assert resolve("NODE1", ["node1", "node2"]) == "node1"
    assert resolve("node9", ["node1"]) == "node9"
    pair = ["sql01", "SQL01"]
    assert [resolve(name, pair) for name in (*pair, "Sql01")] == [*pair, "Sql01"]


@pytest.mark.parametrize(
    "name",
    [
        "SQL Server 01",
        "Büro",
        "Cafe\u0301",
        "हिन्दी",
        "数" * 100,
        "DC01 (old)",
        "a/b\\c",
        "a\u3000b",
        "a. ",
    ],
)
def test_valid_vm_names(name):
    assert is_vm_name(name)


@pytest.mark.parametrize(
    "name",
    ["", " ", ".", "..", "a\nb", "a\u202eb", "a\ud800b", "x" * 101],
    ids=ascii,
)
def test_invalid_vm_names(name):
    assert not is_vm_name(name)


@pytest.mark.parametrize(
    ("name", "expected"),
    [("DC01 (old)", "DC01 (old)"), ("../a:b?", "_a_b_"), ("...", "_"), ("数" * 100, "数" * 64)],
)
def test_file_name_keeps_what_a_file_can_have(name, expected):
    assert file_name(name) == expected


def test_escaping_leaves_one_line_and_keeps_accents():
    assert escape_controls("é\n\r\x1b[2J\u2028") == "é\\n\\r\\x1b[2J\\u2028"
