"""CRC32C against the test vectors of RFC 7143."""

import pytest

from protocol.iscsi.digests import compute_digest, digest_matches


@pytest.mark.parametrize(
    ("data", "digest"),
    [
        (bytes(32), "aa36918a"),
        (b"\xff" * 32, "43aba862"),
        (bytes(range(32)), "4e79dd46"),
        (bytes(range(31, -1, -1)), "5cdb3f11"),
    ],
)
def test_crc32c_matches_rfc_test_vectors(data: bytes, digest: str) -> None:
    assert compute_digest(data).hex() == digest
    assert compute_digest(data[:5], data[5:]).hex() == digest
    assert digest_matches(bytes.fromhex(digest), [data])
