"""The error hierarchy, classified by whether the failed operation may still have taken effect.

```text
ClusterError              indefinite unless a subclass overrides it
├── Refused               definite    the request is not allowed
├── NotReady              definite    valid request at the wrong time: retry later
├── NoMemory              definite    the machine lacks the requested memory
├── StoreError            definite    the store did not apply the operation
├── StoreIndefinite       indefinite  the store may have applied it: read before retrying
├── PeerUnreachable       indefinite  the link failed: the last request may have arrived
└── ProtocolError         indefinite  invalid bytes, possibly those of a reply
    ├── FrameTooBig                   exceeds the size limit
    ├── FrameTruncated                ends prematurely
    ├── BadFrame                      invalid msgpack, or does not match the schema
    ├── UnknownMessage                unknown message tag
    ├── VersionMismatch               unsupported protocol version
    ├── OtherRelease                  the peer runs another release of hvlab
    └── BadBatch                      page batch that does not match the VM or attempt
```

After a definite error the request can safely be retried or dropped. After an indefinite one, find
out the outcome first. Violated internal invariants raise `AssertionError`, which is outside this
hierarchy and is not caught.
"""

from typing import ClassVar


class ClusterError(Exception):
    """Base class of expected errors. `message` is one sentence that a user can act on.

    `definite` guarantees that the request had no effect and never will, so it can be retried.
    Otherwise the outcome is unknown and must be checked before a retry.
    """

    definite: ClassVar[bool] = False

    def __init__(self, message: str) -> None:
        super().__init__(message)
        self.message = message


class Refused(ClusterError):
    """The request is not allowed. The message names the rule and the remedy."""

    definite = True


class NotReady(ClusterError):
    """The receiver cannot act yet (forming, recovering or without quorum) and did nothing."""

    definite = True


class NoMemory(ClusterError):
    """The machine lacks the requested memory. Nothing was allocated."""

    definite = True


class StoreError(ClusterError):
    """The store did not apply the operation and never will."""

    definite = True


class StoreIndefinite(ClusterError):
    """The store may have applied the operation. Read the current state before retrying."""


class PeerUnreachable(ClusterError):
    """The link failed. The last request may or may not have arrived."""


class ProtocolError(ClusterError):
    """The peer violated the wire protocol. The link is no longer usable."""


class FrameTooBig(ProtocolError):
    """A frame's announced or encoded size exceeds the limit."""


class FrameTruncated(ProtocolError):
    """The data ends in the middle of a frame."""


class BadFrame(ProtocolError):
    """The data is not valid msgpack or does not match the message's schema."""


class UnknownMessage(ProtocolError):
    """The frame has an unknown message tag."""


class VersionMismatch(ProtocolError):
    """The frame has an unsupported protocol version. The message names both sides' versions."""


class OtherRelease(ProtocolError):
    """The `Hello` of `node` is of another release, so nothing more of it was decoded."""

    def __init__(self, node: str, reason: str) -> None:
        self.node = node
        self.reason = reason
        super().__init__(f"Node {node} is refused, because {self.reason}.")


class BadBatch(ProtocolError):
    """A page batch does not match the VM or attempt that it names."""
