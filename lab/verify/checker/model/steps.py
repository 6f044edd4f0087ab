"""What a transition of the model can know, and the parts that transitions are built from."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from lab.verify.checker.model.state import (
    EXISTS,
    KINDS,
    Assign,
    Await,
    Effect,
    Key,
    Model,
    Open,
    Target,
    key_of,
    name_key,
)
from lab.verify.checker.record import Request, Value

EVERYTHING = tuple(Open(Target(kind, None)) for kind in KINDS)

JOB_TYPES = ("job", "move", "transfer")
"""The fields in which a reply has the number of a checkpoint job, a storage move or a transfer."""

COMPLETED, FAILED, IN_DOUBT = "completed", "failed", "in doubt"
"""A job's outcome. One that has failed has changed nothing."""

ALIASES = {
    "vm": ("guid",),
    "network": ("display_name",),
    "volume": ("disk", "disk_id"),
    "disk": ("name", "volume"),
}
"""The fields by which a request may name an object."""


class Unknown(Exception):
    """A value that an exact transition needs is open, or the record lacks it."""


@dataclass(slots=True)
class Step:
    """A request, and the model at its arrival."""

    model: Model
    request: Request
    outcome: tuple[str, str] | None = None
    """How its job has ended, and the job's subject, if a reading shows that."""

    is_blind: bool = False
    """Another request may come first, so no value of the model is known."""

    reads: list[Target] = field(default_factory=list)

    @property
    def body(self) -> Mapping[str, Value]:
        return self.request.body or {}

    def given(self, name: str) -> Value:
        if name not in self.body:
            raise Unknown
        return self.body[name]

    def given_list(self, name: str) -> tuple[str, ...]:
        return _as_list(self.given(name))

    def find(self, kind: str, name: str | None = None) -> str | None:
        """Return the key of the object with this name or alias, or None if it may be any.

        The default name is the one in the request's path.
        """
        wanted = name_key(self.request.subject if name is None else name)
        for spelling in (wanted, wanted.partition(".")[0]) if kind == "node" else (wanted,):
            if self.model.value((kind, spelling), EXISTS):
                return spelling
        matches = {
            key[1]
            for alias in ALIASES.get(kind, ())
            for key in self.model.objects
            if key[0] == kind and name_key(str(self.model.value(key, alias))) == wanted
        }
        return matches.pop() if len(matches) == 1 else None

    def key(self, kind: str, name: str | None = None) -> Key:
        if (name_in_model := self.find(kind, name)) is None:
            raise Unknown
        return kind, name_in_model

    def known(self, key: Key, name: str) -> Value:
        model = self.model
        self.reads.append(Target(*key, name))
        if self.is_blind or model.is_in_doubt(key, name):
            raise Unknown
        if name == EXISTS and key not in model.objects and key[0] not in model.open_kinds:
            return False
        if name not in model.objects.get(key, ()):
            raise Unknown
        return model.value(key, name)

    def known_list(self, key: Key, name: str) -> tuple[str, ...]:
        return _as_list(self.known(key, name))

    def known_fields(self, key: Key, prefix: str = "") -> dict[str, Value]:
        """Return those fields with this prefix whose values are known, without the prefix."""
        self.reads.append(Target(*key, prefix))
        if self.is_blind:
            raise Unknown
        return {
            name.removeprefix(prefix): expected.value
            for name, expected in self.model.objects.get(key, {}).items()
            if name.startswith(prefix) and not self.model.is_in_doubt(key, name)
        }

    def known_of_all(self, kind: str, name: str) -> dict[Key, Value]:
        """Return one field of every object of a kind."""
        model = self.model
        self.reads.append(Target(kind, None, name))
        if self.is_blind or kind in model.open_kinds or kind in model.kinds_in_doubt:
            raise Unknown
        keys = [key for key in model.objects if key[0] == kind]
        keys = [key for key in keys if model.value(key, EXISTS) is not False]
        if any(name not in model.objects[key] for key in keys):
            raise Unknown
        return {key: model.value(key, name) for key in keys}


def _as_list(value: Value) -> tuple[str, ...]:
    if not isinstance(value, tuple):
        raise Unknown
    return value


Transition = Callable[[Step], Iterable[Effect]]


# ---- Effects


def assign(key: tuple[str, str | None], name: str, value: Value) -> Effect:
    """Without the object's name, the field is left open in all objects of the kind."""
    target = Target(*key, name.lower())
    return Open(target) if target.name is None else Assign(target, value)


def assign_all(key: Key, values: Mapping[str, Value], prefix: str = "") -> Iterator[Effect]:
    return (assign(key, prefix + name, value) for name, value in values.items())


def leave_open(key: tuple[str, str | None], *fields: str) -> Iterator[Effect]:
    return (Open(Target(*key, name)) for name in fields)


def create(key: Key, **values: Value) -> Iterator[Effect]:
    yield Open(Target(*key))
    yield from assign_all(key, {EXISTS: True, **values})


def delete(key: tuple[str, str | None]) -> Iterator[Effect]:
    yield Open(Target(*key))
    yield assign(key, EXISTS, False)


# ---- Transitions


def exactly(transition: Transition, otherwise: Transition) -> Transition:
    """`otherwise` opens all that the operation may change. It applies if a value is `Unknown`."""

    def either(step: Step) -> Iterable[Effect]:
        try:
            return list(transition(step))
        except Unknown:
            return otherwise(step)

    return either


def all_of(*transitions: Transition) -> Transition:
    return lambda step: [effect for part in transitions for effect in part(step)]


def always(*effects: Effect) -> Transition:
    return lambda _step: effects


def if_given(name: str, transition: Transition) -> Transition:
    return lambda step: transition(step) if name in step.body else ()


def assigns(kind: str, *same: str, **renamed: str) -> Transition:
    """The object in the path takes the body's values. `renamed` maps body keys to other fields."""
    fields = {name: name for name in same} | renamed

    def transition(step: Step) -> Iterator[Effect]:
        key = (kind, step.find(kind))
        for given in fields.keys() & step.body.keys():
            yield assign(key, fields[given], step.body[given])

    return transition


def sets(kind: str, name: str, value: Value) -> Transition:
    return lambda step: [assign((kind, step.find(kind)), name, value)]


def opens(kind: str, *fields: str) -> Transition:
    """These fields of the object in the path are left open."""
    return lambda step: leave_open((kind, step.find(kind)), *fields)


def opens_all(kind: str, *fields: str) -> Transition:
    """These fields of all objects of a kind are left open."""
    return always(*leave_open((kind, None), *fields))


def creates(kind: str, *same: str, **renamed: str) -> Transition:
    """A new object has the body's name and values. What the body leaves out is open."""
    fields = {name: name for name in ("name", *same)} | renamed

    def transition(step: Step) -> Iterator[Effect]:
        values = {fields[given]: step.body[given] for given in fields.keys() & step.body.keys()}
        return create(key_of(kind, str(step.given("name"))), **values)

    return transition


def deletes(kind: str) -> Transition:
    return lambda step: delete((kind, step.find(kind)))


def awaits(kind: str) -> Transition:
    """The other effects are complete only when the object in the path is no longer busy."""

    def transition(step: Step) -> Iterator[Effect]:
        name = step.request.subject or str(step.given("name"))
        yield Await(Target(kind, step.find(kind, name) or name_key(name), "job"))

    return transition


def as_job(
    transition: Transition, otherwise: Transition, if_failed: Transition | None = None
) -> Transition:
    """The effects are those of a VM's job, if a reading shows that it has completed."""

    def by_outcome(step: Step) -> Iterable[Effect]:
        if step.outcome is None or step.outcome[0] == IN_DOUBT:
            raise Unknown
        if step.outcome[0] == COMPLETED:
            return transition(step)
        return () if if_failed is None else if_failed(step)

    return all_of(exactly(by_outcome, otherwise), awaits("vm"))
