"""The reference model: the value that each field of each object should have.

It starts from what the API first shows, and only the effects of requests change it. A field without
an expected value is *open*: it is not compared, and takes the value of the next reading.
"""

import unicodedata
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from lab.verify.checker.record import Line, Request, Value

Key = tuple[str, str]
"""An object's kind, and the key of its name."""

EXISTS = "exists"
"""A field of every object. It is the only one of an object that does not exist."""

CLUSTER: Key = ("cluster", "")
FIRST_KINDS = ("cluster", "node", "vm", "network", "volume", "affinity rule", "group set")
"""What a reading has that does not list its kinds."""

KINDS = (*FIRST_KINDS, "disk", "vhd")


def name_key(name: str) -> str:
    """Names are compared without regard to case and Unicode form."""
    return unicodedata.normalize("NFD", name.upper()).casefold()


def key_of(kind: str, name: str) -> Key:
    return kind, path_key(name) if kind == "vhd" else name_key(name)


def path_key(path: str) -> str:
    """Paths are compared without regard to the case of single letters."""
    if path.isascii():
        return path.lower()
    return "".join(each.upper() if len(each.upper()) == 1 else each for each in path).lower()


@dataclass(frozen=True, slots=True)
class Target:
    """Fields of objects. A `name` of None stands for all objects of the kind.

    `field` is in lower case. If it is empty or ends in a dot, it is the prefix of several fields.
    """

    kind: str
    name: str | None
    field: str = ""

    def has_object(self, key: Key) -> bool:
        return self.kind == key[0] and self.name in (None, key[1])

    def has_field(self, name: str) -> bool:
        is_prefix = not self.field or self.field.endswith(".")
        return name.startswith(self.field) if is_prefix else name == self.field

    def overlaps(self, other: "Target") -> bool:
        may_be_one = None in (self.name, other.name) or self.name == other.name
        shares_a_field = self.has_field(other.field) or other.has_field(self.field)
        return self.kind == other.kind and may_be_one and shares_a_field


@dataclass(frozen=True, slots=True)
class Assign:
    """One field of one object has this value from the reply on."""

    target: Target
    value: Value


@dataclass(frozen=True, slots=True)
class Open:
    """The fields may have changed in any way."""

    target: Target


@dataclass(frozen=True, slots=True)
class Await:
    """The request's other effects come from a job, which lasts for as long as an object is busy."""

    target: Target


@dataclass(frozen=True, slots=True)
class Copy:
    """An object takes all fields of `source`, as in a rename."""

    target: Target
    source: Key


Effect = Assign | Open | Copy | Await


@dataclass(frozen=True, slots=True)
class Expected:
    value: Value
    since: Line
    """The request that asked for the value, or the line that first showed it."""


@dataclass(slots=True)
class Model:
    objects: dict[Key, dict[str, Expected]] = field(default_factory=dict)
    """An object that is not here does not exist, unless its kind is in `open_kinds`."""

    open_kinds: set[str] = field(default_factory=lambda: set(KINDS))
    deleted_files: dict[Key, Expected] = field(default_factory=dict)
    """Any other virtual disk may turn up, as a file that the cluster did not know."""

    kinds_in_doubt: set[str] = field(default_factory=set)
    possible_values: defaultdict[Key, dict[str, set[Value]]] = field(
        default_factory=lambda: defaultdict(dict)
    )
    """What requests with an unknown outcome have asked for. It may still come at any time."""

    possibly_open: defaultdict[tuple[str, str | None], set[Target]] = field(
        default_factory=lambda: defaultdict(set)
    )
    """What they may change in any way, by the kind and the name of the target."""

    touched: set[Key] = field(default_factory=set)
    """The objects that have changed here since they were last compared."""

    def value(self, key: Key, name: str) -> Value:
        """Return the expected value of a field, or None if it is open."""
        expected = self.objects.get(key, {}).get(name)
        return None if expected is None else expected.value

    def apply(self, effects: Iterable[Effect], cause: Line) -> None:
        for effect in effects:
            target = effect.target
            if target.name is None and target.has_field(EXISTS):
                self.open_kinds.add(target.kind)
                if target.kind == "vhd":
                    self.deleted_files.clear()
            for key in self._keys(target):
                self.touched.add(key)
                self._apply_to(key, effect, cause)

    def _apply_to(self, key: Key, effect: Effect, cause: Line) -> None:
        fields = self.objects.setdefault(key, {})
        if effect.target.has_field(EXISTS):
            self.deleted_files.pop(key, None)
        match effect:
            case Assign(target, value):
                fields[target.field] = Expected(value, cause)
                is_deletion = target.field == EXISTS and not value
                if is_deletion and key[0] == "vhd" and isinstance(cause, Request):
                    self.deleted_files[key] = fields[EXISTS]
            case Copy(_, source):
                self.objects[key] = dict(self.objects.get(source, {}))
                self.inherit_doubts(key, source)
            case Open(target):
                self.forget(key, target)

    def forget(self, key: Key, target: Target) -> None:
        fields = self.objects[key]
        for name in list(filter(target.has_field, fields)):
            del fields[name]

    def inherit_doubts(self, key: Key, source: Key) -> None:
        for name, values in list(self.possible_values[source].items()):
            self.possible_values[key].setdefault(name, set()).update(values)
        self.possibly_open[key] |= self.possibly_open[source]

    def allow(self, effects: Iterable[Effect]) -> None:
        """Widen the model by the effects of a request that may or may not have them."""
        for effect in effects:
            target = effect.target
            self.kinds_in_doubt.add(target.kind)
            if isinstance(effect, Assign) and target.name is not None:
                values = self.possible_values[target.kind, target.name]
                values.setdefault(target.field, set()).add(effect.value)
            else:
                self.possibly_open[target.kind, target.name].add(target)

    def allows(self, key: Key, name: str, value: Value) -> bool:
        """Whether a request with an unknown outcome can account for this value."""
        is_possible = value in self.possible_values.get(key, {}).get(name, ())
        return is_possible or self._may_be_open(key, name)

    def is_in_doubt(self, key: Key, name: str) -> bool:
        """Whether a request with an unknown outcome may have changed this field."""
        return name in self.possible_values.get(key, ()) or self._may_be_open(key, name)

    def _may_be_open(self, key: Key, name: str) -> bool:
        targets = (*self.possibly_open.get(key, ()), *self.possibly_open.get((key[0], None), ()))
        return any(target.has_field(name) for target in targets)

    def adopt(self, key: Key, values: Mapping[str, Value], line: Line) -> None:
        fields = self.objects.setdefault(key, {})
        fields.update((name, Expected(value, line)) for name, value in values.items())

    def _keys(self, target: Target) -> list[Key]:
        if target.name is not None:
            return [(target.kind, target.name)]
        return [key for key in self.objects if key[0] == target.kind]
