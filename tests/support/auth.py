"""Authenticators that keep their log lines."""

import asyncio

import pytest

from protocol.auth.io.authenticator import Authenticator, FailureLog
from protocol.auth.secret import ClusterSecret

RIGHT, WRONG = "a" * 32, "b" * 32

each_mismatch = pytest.mark.parametrize(
    ("client_secret", "server_secret", "client_logs", "server_logs"),
    [
        (WRONG, RIGHT, "differs", "differs"),
        (None, RIGHT, "client has none", "it has no cluster secret"),
        (RIGHT, None, "it has no cluster secret", "server has none"),
    ],
    ids=["wrong", "client has none", "server has none"],
)


class LoggingAuth(Authenticator):
    def __init__(self, name, secret=RIGHT):
        self.reasons = []
        self._logged = asyncio.Event()
        parsed = None if secret is None else ClusterSecret(secret)
        super().__init__(parsed, name, FailureLog(self._warn))

    def _warn(self, event, **fields):
        self.reasons.append(fields["reason"])
        self._logged.set()

    async def only_reason(self):
        """Wait for a log line, and return the reason in it. There must be no other."""
        await asyncio.wait_for(self._logged.wait(), 30)
        (reason,) = self.reasons
        return reason
