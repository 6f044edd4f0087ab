"""What the clients of a VM have seen."""

from collections.abc import Mapping
from typing import Any

from hvlab.errors import Inconclusive


class Clients:
    """The results of `Lab.clients`. They can be read once its block has ended.

    A dropped client counts once, and reconnects. A client that is still waiting when the block ends
    gives up once it has waited 10 s in all.
    """

    def __init__(self) -> None:
        self._result: Mapping[str, Any] | None = None

    def __repr__(self) -> str:
        if self._result is None:
            return "<running clients>"
        return f"<{self.replies} replies, longest wait {self.longest_wait_s:.3f} s, {self.errors}>"

    def _read(self, key: str) -> Any:
        if self._result is None:
            raise Inconclusive("the clients are still running: read their results after the block")
        return self._result[key]

    @property
    def replies(self) -> int:
        """How many requests got a reply."""
        return int(self._read("answers"))

    @property
    def longest_wait_s(self) -> float:
        """The longest time for which any client waited for a reply, also across a reconnection."""
        return float(self._read("gap")["max_s"])

    @property
    def response_p50_s(self) -> float:
        """The median response time of all requests, each counted from when it was due."""
        return self._response_s("p50_s")

    @property
    def response_p99_s(self) -> float:
        """The 99th percentile of the response time."""
        return self._response_s("p99_s")

    def _response_s(self, key: str) -> float:
        if not self.replies:
            raise Inconclusive("no request got a reply, so there is no response time")
        if "response" not in (self._result or {}):
            raise Inconclusive("the lab's release measures no response times: upgrade the lab")
        return float(self._read("response")[key])

    @property
    def errors(self) -> tuple[str, ...]:
        """Why each dropped connection ended. Only a client's first connection counts."""
        return tuple(self._read("troubles"))

    @property
    def dropped(self) -> int:
        """How many connections were reset, timed out or got a wrong reply."""
        return len(self.errors)
