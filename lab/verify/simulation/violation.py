"""The error that ends a simulated run."""


def with_id(invariant: str, text: str) -> str:
    """Append the id that an invariant has in docs/internals/invariants.md to a message."""
    return f"{text} ({invariant})"


class Violation(AssertionError):
    """An invariant was violated. `invariant` is its id in docs/internals/invariants.md."""

    def __init__(self, invariant: str, text: str) -> None:
        super().__init__(invariant, text)
        self.invariant, self.text = invariant, text

    def __str__(self) -> str:
        return with_id(self.invariant, self.text)
