"""A node's persistent reservation key on one disk: which paths have it, and when it is lost.

A node registers the same key on every path, including paths that come up later. After a reconnect
the target usually sees the same nexus, which is still registered. The node tests this by replacing
the key *with itself*, which fails on an unregistered nexus. Only such a nexus registers again, and
only while the key is still registered through other paths. A key that was registered and is now
gone was preempted, and is never registered again.
"""

import enum
from collections.abc import Collection
from dataclasses import dataclass, field

from agent.storage.iscsi.tasks import Verdict


@dataclass(slots=True)
class Registration:
    """The registration state of one disk."""

    key: int = 0
    """The key to register; 0 means none."""

    lost_reason: str = ""
    """Why the key was lost; empty if it was not."""

    count: int = 0
    """The number of registrations made by this incarnation on all paths. It never decreases."""

    admitted: int = 0
    numbers: dict[int, int] = field(default_factory=dict)
    """The sequence number of each registered path's registration."""

    was_registered: bool = False
    """Whether any path has ever been registered with this key."""

    former_keys: list[int] = field(default_factory=list)
    """Keys that were given up and may still be registered for a nexus."""

    def use(self, key: int) -> bool:
        """Switch to `key`, and return whether it must be registered. A lost key stays lost."""
        assert key, "0 is not a valid key"
        if key == self.key or key in self.former_keys:
            return False
        self._drop_key()
        self.key, self.lost_reason = key, ""
        return True

    def give_up_key(self) -> None:
        """Give up the key voluntarily. It is never used again."""
        self._drop_key()
        self.key = 0

    def admit(self, count: int) -> None:
        """Allow guest I/O on the paths that hold one of the first `count` registrations."""
        self.admitted = max(self.admitted, count)

    def lose(self, reason: str) -> bool:
        """Mark the key as lost, and return whether that changed the state."""
        if self.lost_reason or not self.key:
            return False
        self.lost_reason = reason
        self.numbers.clear()
        return True

    def may_write(self, path: int) -> bool:
        return not self.lost_reason and 0 < self.numbers.get(path, 0) <= self.admitted

    def covers(self, paths: Collection[int]) -> bool:
        """Return whether `paths` is not empty and all of them are registered."""
        return bool(paths) and all(path in self.numbers for path in paths)

    def record_registration(self, path: int) -> None:
        self.count += 1
        self.was_registered = True
        self.numbers[path] = self.count

    def _drop_key(self) -> None:
        if self.key:
            self.former_keys.append(self.key)
        self.was_registered = False
        self.numbers.clear()


class Step(enum.Enum):
    """The next command needed to register a path."""

    COLLECT = "TEST UNIT READY until no unit attention is left"
    READ_KEYS = "READ KEYS"
    CONFIRM = "REGISTER the key in place of itself"
    REGISTER = "REGISTER the key on an unregistered nexus"
    REPLACE = "REGISTER the key in place of a former one"
    DONE = "registered"
    LOST = "the key was preempted, or the nexus has a foreign key"


UNIT_ATTENTIONS_MAX = 16
ROUNDS_MAX = 4
"""How often the sequence may start over.

A former key can be fenced between two commands. Its nexus is then unregistered, so a REGISTER that
was refused before now succeeds.
"""


class PathRegistration:
    """The state machine that registers one path. Run `step`, then call `on_result`."""

    def __init__(self, registration: Registration, path: int) -> None:
        self.reason = ""
        self.key = registration.key
        self._registration = registration
        self._path = path
        self._rounds = 0
        self._start_round()

    def _start_round(self) -> None:
        self._rounds += 1
        self._unit_attention_polls = 0
        self._former_keys = list(reversed(self._registration.former_keys))
        self._tried_confirm = False
        self.step = Step.COLLECT

    @property
    def replaced_key(self) -> int:
        """The key that REGISTER passes as the current one."""
        match self.step:
            case Step.CONFIRM:
                return self.key
            case Step.REPLACE:
                return self._former_keys[0]
        return 0

    @property
    def is_finished(self) -> bool:
        return self.step in (Step.DONE, Step.LOST)

    def on_result(self, verdict: Verdict, keys: Collection[int] = ()) -> None:
        """Advance to the next step. `keys` is the result of READ KEYS."""
        match self.step:
            case Step.COLLECT:
                self._unit_attention_polls += 1
                if verdict is Verdict.FINE or self._unit_attention_polls >= UNIT_ATTENTIONS_MAX:
                    self.step = Step.READ_KEYS
            case Step.READ_KEYS:
                self._on_keys_read(keys)
            case Step.CONFIRM | Step.REGISTER | Step.REPLACE:
                self._on_register_result(verdict is Verdict.FINE)

    def _on_keys_read(self, keys: Collection[int]) -> None:
        registration = self._registration
        if registration.was_registered and self.key not in keys:
            self._lose("the node's key is no longer registered with the disk")
        elif self._path in registration.numbers:
            self.step = Step.CONFIRM
        else:
            self.step = Step.REGISTER

    def _on_register_result(self, succeeded: bool) -> None:
        registration, path = self._registration, self._path
        if registration.key != self.key or registration.lost_reason:
            self._lose("the key was given up during registration")
        elif succeeded:
            if self.step is not Step.CONFIRM or path not in registration.numbers:
                registration.record_registration(path)
            self.step = Step.DONE
        elif self.step is Step.CONFIRM and path in registration.numbers:
            del registration.numbers[path]  # a new nexus, which is not registered
            self.step = Step.REGISTER
        elif self.step is Step.REGISTER and not self._tried_confirm:
            # The nexus already has a key. It may be ours, from a request whose response was lost.
            self._tried_confirm = True
            self.step = Step.CONFIRM
        else:
            self._try_former_key()

    def _try_former_key(self) -> None:
        if self.step is Step.REPLACE:
            self._former_keys.pop(0)
        if self._former_keys:
            self.step = Step.REPLACE
        elif self._rounds < ROUNDS_MAX:
            self._start_round()
        else:
            self._lose("the disk has a foreign key registered for this node")

    def _lose(self, reason: str) -> None:
        self.step, self.reason = Step.LOST, reason
