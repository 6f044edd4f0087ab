"""The constraints that a user has set hold wherever the cluster has chosen a node."""

from collections.abc import Collection, Sequence

from lab.verify.checker.finding import Counterexample, counterexample
from lab.verify.checker.model import Expected, Key, Model, Target, key_of
from lab.verify.checker.model_fields import RESOURCES
from lab.verify.checker.record import Reading, Request, Shown


class OwnerCheck:
    def __init__(self) -> None:
        self.compared = 0
        self.violations: list[Counterexample] = []
        self._shown: dict[Key, Shown] = {}
        self._at_rest: dict[Key, tuple[Shown, Reading]] = {}
        self._has_forced_drain = False
        self._previous: Reading | None = None

    def on_request(self, model: Model, request: Request, targets: Sequence[Target]) -> None:
        if request.operation == "pauseNode" and "force" in request.options:
            self._has_forced_drain = True

    def on_reading(
        self, model: Model, reading: Reading, changes: Sequence[Shown], in_flux: Collection[Target]
    ) -> None:
        for line in changes:
            key = key_of(line.kind, line.name)
            before = self._shown.get(key)
            if before is not None and not before.is_busy and self._previous is not None:
                self._at_rest[key] = (before, self._previous)
            if key in self._at_rest and self._at_rest[key][0].owner != line.owner:
                rest = self._at_rest.pop(key)
                if not any(target.has_object(key) for target in in_flux):
                    self._check_owner(model, key, *rest, line)
            self._shown[key] = line
        self._previous = reading

    def _check_owner(
        self, model: Model, key: Key, before: Shown, read: Reading, now: Shown
    ) -> None:
        is_same_vm = before.fields.get("seed") == now.fields.get("seed")
        if not (before.owner and is_same_vm and now.is_online) or self._has_forced_drain:
            return
        for part in RESOURCES:
            name = f"{part}.possibleowners"
            limit = model.objects.get(key, {}).get(name)
            if limit is None or not isinstance(limit.value, tuple) or not limit.value:
                continue
            if not _was_in_force(limit, read) or model.is_in_doubt(key, name):
                continue
            self.compared += 1
            if now.owner not in limit.value:
                text = (
                    f"vm {now.name} has moved to {now.owner}, but its possible owners are "
                    f"{', '.join(limit.value)}"
                )
                self.violations.append(counterexample(text, limit.since, now))


def _was_in_force(expected: Expected, reading: Reading) -> bool:
    since = expected.since
    if isinstance(since, Request):
        return since.ended_s is not None and since.ended_s < reading.began_s
    return since.number <= reading.number
