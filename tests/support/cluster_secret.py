"""A cluster secret for the programs that a test starts by hand."""

import pytest

from protocol.auth.io.authenticator import NO_SECRET, Authenticator
from protocol.auth.secret import SECRET_FILE_VARIABLE, ClusterSecret

SECRET = "a-secret-that-only-these-tests-use"


def authenticator(name):
    return Authenticator(ClusterSecret(SECRET), name, NO_SECRET.failures)


@pytest.fixture(autouse=True)
def secret_in_environment(tmp_path_factory, monkeypatch):
    """Importing this fixture gives the secret to every program that the file's tests start."""
    path = tmp_path_factory.mktemp("secret") / "cluster.secret"
    path.touch(mode=0o600)
    path.write_text(SECRET)
    monkeypatch.setenv(SECRET_FILE_VARIABLE, str(path))
