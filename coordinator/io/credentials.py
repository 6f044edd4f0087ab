"""Turns the coordinator's --etcd-... options into credentials."""

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from coordinator.io.api.auth import read_password
from coordinator.store.io.etcd_gateway import Credentials
from protocol.io.tls import client_context


def etcd_credentials(
    urls: Sequence[str],
    user: str,
    *,
    etcd_ca: Path | None,
    etcd_cert: Path | None,
    etcd_key: Path | None,
    etcd_password_file: Path | None,
) -> Credentials:
    """Check the options and load their files. Raises ValueError."""
    if etcd_key is not None and etcd_cert is None:
        raise ValueError("--etcd-key requires --etcd-cert")
    if bool(user) != (etcd_password_file is not None):
        raise ValueError("pass both --etcd-user and --etcd-password-file, or neither")
    has_tls = etcd_ca is not None or etcd_cert is not None
    if (has_tls or user) and not urls:
        raise ValueError("the --etcd-... options require --etcd URL")
    if has_tls and (plain := [url for url in urls if urlsplit(url).scheme != "https"]):
        raise ValueError(
            f"--etcd {plain[0]} does not use TLS: with --etcd-ca or --etcd-cert, use https://"
        )
    tls = client_context(etcd_ca, etcd_cert, etcd_key) if has_tls else None
    if etcd_password_file is None:
        return Credentials(tls=tls)
    read_password(etcd_password_file)  # an unusable file is a usage error
    return Credentials(tls=tls, user=user, read_password=partial(read_password, etcd_password_file))
