"""iSCSI errors, which extend the disk errors in `agent.storage.errors`.

```text
DiskError
├── LoginRefused     definite    the target refused the login; the message says why
├── SessionBroken    indefinite  the session ended; in-flight commands have unknown outcomes
└── MediumError
    └── NoSpace      indefinite  the storage backing a thin-provisioned disk is full
```
"""

from agent.storage.errors import DiskError, MediumError


class LoginRefused(DiskError):
    """The target refused the login; the message says why."""

    definite = True


class SessionBroken(DiskError):
    """The session ended before the command completed."""


class NoSpace(MediumError):
    """The storage backing a thin-provisioned disk is full. The write may be partly applied."""
