"""Certificates for tests on loopback."""

import datetime
from ipaddress import IPv4Address
from pathlib import Path

from lab.hosts import certificates

HOST = "127.93.4.1"


def private_file(path: Path, content: bytes) -> Path:
    path.touch(mode=0o600)
    path.write_bytes(content)
    return path


class PrivateCa:
    """A CA whose certificate is in `file`."""

    def __init__(self, folder: Path, name: str):
        self._folder, self._name = folder, name
        self.identity = certificates.create_ca(name, datetime.datetime.now(datetime.UTC))
        self.file = private_file(folder / f"{name}-ca.pem", self.identity.certificate_pem)

    def issue(self, host: str, address=HOST, days_ago=0) -> tuple[Path, Path]:
        """Return the files of a new certificate and its key."""
        now = datetime.datetime.now(datetime.UTC) - datetime.timedelta(days=days_ago)
        issued = certificates.issue(self.identity, self._name, host, [IPv4Address(address)], now)
        return (
            private_file(self._folder / f"{self._name}-{host}.pem", issued.certificate_pem),
            private_file(self._folder / f"{self._name}-{host}-key.pem", issued.key_pem),
        )
