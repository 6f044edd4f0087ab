"""What a user must run so that a cluster has a change of its topology, which `up` does not make."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass

Command = tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Remedy:
    reason: str
    """Why `up` does not make the change, and anything that the commands lose."""

    commands: Sequence[Command] = ()
    """Empty if no command makes the change."""

    def describe(self, again: str, prefix: Command = ()) -> str:
        """`again` repeats the `up`. `prefix` runs a command where the lab is."""
        if not self.commands:
            return f"{self.reason}: undo the edit"
        line = " && ".join(shlex.join((*prefix, *command)) for command in self.commands)
        return f"{self.reason}: undo the edit, or run {line} and then {again}"


ONLY_NEW_LAB = Remedy("only a new lab takes this from the file")


def hvlab(words: str, *arguments: object) -> Command:
    return ("hvlab", *words.split(), *map(str, arguments))


def by_commands(commands: Sequence[Command]) -> Remedy | None:
    """Return None if there is nothing to run, because the cluster has the change."""
    return Remedy("up does not change this", commands) if commands else None
