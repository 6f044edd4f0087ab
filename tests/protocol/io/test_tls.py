"""Loading certificates as people save them, and explaining handshakes that fail."""

import contextlib
import ssl

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from protocol.client.io.http import Transport
from protocol.io.tls import client_context, explain_handshake, server_context
from tests.support.tls_files import HOST, PrivateCa, private_file


@pytest.fixture
def ca(tmp_path):
    return PrivateCa(tmp_path, "ours")


def handshake(client_side, server_side):
    to_client, to_server = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = client_side.wrap_bio(to_client, to_server, server_hostname=HOST)
    server = server_side.wrap_bio(to_server, to_client, server_side=True)
    for side in (client, server):
        with contextlib.suppress(ssl.SSLWantReadError):
            side.do_handshake()
    client.do_handshake()
    return client.version()


SAVED_AS = {
    "crlf": lambda pem: pem.replace("\n", "\r\n").encode(),
    "bom": lambda pem: pem.encode("utf-8-sig"),
    "utf-16": lambda pem: pem.encode("utf-16"),
    "comment": lambda pem: f"# Zertifikat für uns\n{pem.rstrip()}".encode(),
    "der": ssl.PEM_cert_to_DER_cert,
}


@pytest.mark.parametrize("variant", SAVED_AS)
def test_a_ca_file_is_read_however_it_was_saved(ca, variant, monkeypatch):
    ca.file.write_bytes(SAVED_AS[variant](ca.file.read_text()))
    monkeypatch.setenv("HVLAB_CA_FILE", str(ca.file))
    server = server_context(*ca.issue("host"))

    assert handshake(client_context(ca.file), server) == "TLSv1.3"
    assert handshake(Transport()._tls_context, server) == "TLSv1.3"


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ({"address": "127.93.4.2"}, "another name or address"),
        ({"days_ago": 900}, "has expired"),
        ({"days_ago": -2}, "not valid yet"),
    ],
)
def test_a_refused_certificate_is_explained(ca, options, named):
    with pytest.raises(ssl.SSLError) as error:
        handshake(client_context(ca.file), server_context(*ca.issue("host", **options)))

    assert named in explain_handshake(error.value, "--ca")


def test_a_ca_without_a_key_usage_is_trusted_in_every_python(ca, monkeypatch):
    full = ca.identity.certificate
    plain = (
        x509.CertificateBuilder()
        .subject_name(full.subject)
        .issuer_name(full.issuer)
        .public_key(full.public_key())
        .serial_number(1)
        .not_valid_before(full.not_valid_before_utc)
        .not_valid_after(full.not_valid_after_utc)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(ca.identity.key, hashes.SHA256())
    )
    ca.file.write_bytes(plain.public_bytes(serialization.Encoding.PEM))
    monkeypatch.setenv("HVLAB_CA_FILE", str(ca.file))
    server = server_context(*ca.issue("host"))

    assert handshake(client_context(ca.file), server) == "TLSv1.3"
    assert handshake(Transport()._tls_context, server) == "TLSv1.3"


def test_a_new_certificate_is_accepted_by_a_clock_that_lags_by_hours(ca):
    assert handshake(client_context(ca.file), server_context(*ca.issue("host", days_ago=-0.9)))


def test_unusable_files_are_named(ca, tmp_path):
    (cert, key), (_, other_key) = ca.issue("host"), ca.issue("other")
    encrypted = ca.identity.key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.BestAvailableEncryption(b"password"),
    )
    readable = private_file(tmp_path / "readable", key.read_bytes())
    readable.chmod(0o644)
    cases = {
        "does not belong": (cert, other_key),
        "holds no certificate": (key, cert),
        "holds no private key": (cert, None),
        "is encrypted": (cert, private_file(tmp_path / "encrypted", encrypted)),
        "chmod 600": (cert, readable),
        "No such file": (cert, tmp_path / "missing"),
        "Is a directory": (tmp_path, key),
    }
    for named, files in cases.items():
        with pytest.raises(ValueError, match=named):
            server_context(*files)
