"""What a user can do about a change of a topology that `up` does not make."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Remedy:
    reason: str
    """Why `up` does not make the change, and anything that the change loses."""

    commands: tuple[str, ...] = ()
    """The names of the commands that make such changes, if there are any."""

    def describe(self, again: str) -> str:
        """`again` repeats the `up`."""
        if not self.commands:
            return f"{self.reason}: undo the edit"
        names = " or ".join(f"hvlab {command}" for command in self.commands)
        return f"{self.reason}: undo the edit, or make it with {names}, and then run {again}"


ONLY_NEW_LAB = Remedy("only a new lab takes this from the file")
ONLY_NEW_VM = Remedy(
    "only a new VM takes this from the file, and this one can keep its data under another name",
    ("vm rename",),
)


def by_commands(*commands: str) -> Remedy:
    return Remedy("up does not change this", commands)
