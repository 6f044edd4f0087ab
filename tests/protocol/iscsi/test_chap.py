"""CHAP authenticates only an initiator that knows the secret."""

import pytest

from protocol.iscsi.chap import (
    Challenge,
    Credentials,
    check,
    compute_response,
    prove,
    read_binary,
    read_challenge,
)
from protocol.iscsi.errors import BadChap

ME = Credentials("node1", b"correct horse battery")
CHALLENGE = Challenge(7, bytes(range(16)))


def test_response_matches_rfc_1994_digest() -> None:
    # MD5 over identifier, secret and challenge (RFC 1994), by another program.
    assert compute_response(Challenge(0, b"c"), b"s").hex() == "112bfbfaae11984500cb965b070e1693"


def test_correct_proof_is_accepted() -> None:
    proof = dict(prove(read_challenge(dict(CHALLENGE.pairs())), ME))

    check(CHALLENGE, ME, proof)

    assert proof["CHAP_N"] == "node1"


@pytest.mark.parametrize(
    "proof",
    [
        dict(prove(CHALLENGE, Credentials("node1", b"wrong horse battery!"))),
        dict(prove(CHALLENGE, Credentials("node2", ME.secret))),
        dict(prove(Challenge(8, CHALLENGE.value), ME)),
        {"CHAP_N": "node1"},
        {"CHAP_N": "node1", "CHAP_R": "0x"},
        {"CHAP_N": "node1", "CHAP_R": "0x" + "00" * 17},
        {"CHAP_N": "node1", "CHAP_R": "0bnot base64"},
    ],
)
def test_wrong_or_malformed_proof_is_refused(proof: dict[str, str]) -> None:
    with pytest.raises(BadChap):
        check(CHALLENGE, ME, proof)


@pytest.mark.parametrize("number", ["", "256", "-1", "x", "٣", "0000256", "0x100", "0" * 5000])
def test_a_bad_identifier_is_refused(number: str) -> None:
    with pytest.raises(BadChap):
        read_challenge({"CHAP_I": number, "CHAP_C": "0x00"})


@pytest.mark.parametrize("number", ["255", "00255", "0xff"])
def test_identifier_is_decimal_or_hexadecimal(number: str) -> None:
    assert read_challenge({"CHAP_I": number, "CHAP_C": "0x00"}).identifier == 255


def test_binary_may_be_hexadecimal_or_base64() -> None:
    assert read_binary("K", "0xabc", 16) == b"\x0a\xbc"
    assert read_binary("K", "0bq80=", 16) == b"\xab\xcd"


def test_repr_hides_the_secret() -> None:
    assert "horse" not in repr(ME)
