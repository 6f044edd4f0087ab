"""The changes that a node makes to a VM's checkpoints."""

import enum
from dataclasses import dataclass, field, replace

from protocol.checkpoints.tree import Checkpoint, Tree
from protocol.names import Epoch, SavedState

PREPARATION = 0
"""The attempt in which an apply only builds its files, while the guest still runs."""

FIRST_ATTEMPT = 1
"""The only attempt that may commit. A later one finishes the job, or removes what it has built."""

CANCELLED = "it was cancelled"


def describe_no_production(cause: str) -> str:
    """Return why a production checkpoint is refused, and the remedy."""
    return (
        f"its type is ProductionOnly, but {cause}: correct that, or set the checkpoint type to "
        "Production, which then takes a standard checkpoint"
    )


class JobKind(enum.Enum):
    CREATE = "create"
    APPLY = "apply"
    RENAME = "rename"
    DELETE = "delete"
    EXPORT = "export"
    MERGE = "merge"
    """Changes no checkpoint: the job cleans up layers, and reports the tree that the node finds."""


@dataclass(frozen=True, slots=True)
class Job:
    """One change of the tree at the revision `base`. It commits by making `number` the revision.

    `checkpoint` is the subject as it is wanted: the new one, or one with its new name. A deletion
    takes all of `ids`, and an export writes to `folder`.

    With `freezes`, the guest first freezes its file systems. If it cannot, the checkpoint gets the
    memory `fallback`. Without that, the job fails.
    """

    number: int
    kind: JobKind
    base: int
    checkpoint: Checkpoint | None = None
    ids: tuple[int, ...] = ()
    folder: str = ""
    freezes: bool = field(default=False, metadata={"optional": True})
    fallback: SavedState | None = field(default=None, metadata={"optional": True})

    @property
    def subject(self) -> Checkpoint:
        assert self.checkpoint is not None, self.kind
        return self.checkpoint

    @property
    def subject_id(self) -> int:
        return 0 if self.checkpoint is None else self.checkpoint.id

    def as_standard(self) -> "Job":
        """Return the job that takes the guest's memory, instead of freezing its file systems."""
        checkpoint = replace(self.subject, spec=replace(self.subject.spec, saved=self.fallback))
        return replace(self, checkpoint=checkpoint, freezes=False, fallback=None)

    def change(self, tree: Tree, epoch: Epoch) -> Tree:
        """Return `tree`, which must be at the revision `base`, with the job committed."""
        match self.kind:
            case JobKind.CREATE:
                tree = tree.with_created(self.subject)
            case JobKind.APPLY:
                checkpoint = tree.find(self.subject.id)  # a merge may have changed its layers
                assert checkpoint is not None, self.subject.id
                tree = replace(
                    tree.with_applied(checkpoint, self.number),
                    applied_epoch=epoch,
                    discarded=(*tree.discarded, self.number),
                )
            case JobKind.RENAME:
                tree = tree.with_renamed(self.subject.id, self.subject.name)
            case JobKind.DELETE:
                tree = tree.without(self.ids)
            case JobKind.EXPORT | JobKind.MERGE:
                return tree
        return replace(tree, revision=self.number)
