"""An independent vote count from what nodes and witnesses have stored, without coordinator code.

A committed view needs a majority in its own vote configuration and in that of the previous
committed view. The witness counts once, and only if a member wrote the view to it and acknowledged
with its vote, or if the view replaces it and it has recorded that without a holder.
"""

import collections
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from agent.actions import NodeRecord
from lab.verify.simulation.violation import Violation
from protocol.messages import ViewAcked
from protocol.names import Incarnation, NodeName, ViewNumber

if TYPE_CHECKING:
    from lab.verify.simulation.witness import SimWitness

Value = Mapping[str, Any]


class VoteChecker:
    """Tracks view acknowledgements and witness writes, and recounts the votes of each committed
    view.
    """

    def __init__(self) -> None:
        self.exemptions: list[str] = []
        """A message for each forced quorum.

        Forced views are not counted, and the run's log says so.
        """

        self._acked: dict[int, dict[Incarnation, int]] = collections.defaultdict(dict)
        """By view and incarnation: the vote configuration index on disk when it acknowledged."""

        self._by_witness: dict[int, set[Incarnation]] = collections.defaultdict(set)
        self._written: dict[tuple[str, Incarnation], ViewNumber] = {}
        self._released: dict[str, ViewNumber] = {}
        """By witness: the view in the last record that named no holder."""

    # ---- observations

    def watch(self, witness: "SimWitness") -> None:
        """Track the highest view that each holder has written to `witness`, including on
        release.
        """

        def on_write(before: Any, record: Any) -> None:
            if record is None:
                return
            if not record.holder:
                self._released[witness.name] = record.view
            writer = record.holder or (before.holder if before is not None else "")
            if writer:
                key = (witness.name, Incarnation(writer))
                self._written[key] = max(record.view, self._written.get(key, ViewNumber(0)))

        witness.on_write.append(on_write)

    def on_view_acked(self, message: ViewAcked, disk: NodeRecord) -> None:
        """Record an acknowledgement, and check that the node has persisted the view."""
        if disk.view < message.view:
            raise Violation(
                "I22",
                f"{message.incarnation} acknowledged view {message.view} with only view "
                f"{disk.view} on disk",
            )
        index = 0 if disk.votes is None else disk.votes.index
        self._acked[message.view].setdefault(message.incarnation, index)
        if message.with_witness:
            self._by_witness[message.view].add(message.incarnation)

    def on_persist(self, node: NodeName, old: NodeRecord, new: NodeRecord) -> None:
        before = 0 if old.votes is None else old.votes.index
        after = 0 if new.votes is None else new.votes.index
        if after < before:
            raise Violation(
                "I18", f"the vote configuration on {node} went from {before} back to {after}"
            )

    # ---- counting

    def on_view_committed(self, view: Value, before: Value | None) -> None:
        """Check the quorum of the newly committed `view`.

        `before` is the previous committed view.
        """
        if view["votes"]["forced"]:
            if (before is None) or not before["votes"]["forced"]:
                members = ", ".join(member["node"] for member in view["members"])
                self.exemptions.append(
                    f"view {view['number']} of {members} was forced by an operator: its votes and "
                    "guests outside it are not checked"
                )
            return
        configs = [view["votes"]]
        if before is not None and before["votes"] != view["votes"]:
            configs.append(before["votes"])
        for config in configs:
            if not config["forced"]:
                self._check_majority(view, config)

    def _check_majority(self, view: Value, config: Value) -> None:
        number = view["number"]
        voters = {
            member["node"]
            for member in view["members"]
            if member["incarnation"] in self._acked[number]
        }
        have = sum(votes for node, votes in config["votes"] if node in voters)
        total = sum(votes for _, votes in config["votes"])
        if config["witness"] is not None:
            total += config["witness_votes"]
            incarnations = [member["incarnation"] for member in view["members"]]
            path = config["witness"][2]
            is_replaced = config["witness"] != view["votes"]["witness"]
            is_retired = is_replaced and self._released.get(path, 0) >= number
            if is_retired or self._witness_acked(path, number, incarnations):
                have += config["witness_votes"]
        if 2 * have <= total:
            raise Violation(
                "I7",
                f"view {number} was committed with {have} of {total} votes in configuration "
                f"{config['index']}, from {sorted(voters) or 'no node'}",
            )
        indexes = self._acked[number].values()
        if config is view["votes"] and min(indexes, default=config["index"]) < config["index"]:
            raise Violation(
                "I22",
                f"a node acknowledged view {number} without persisting its vote configuration",
            )

    def _witness_acked(self, path: str, number: int, incarnations: Iterable[Incarnation]) -> bool:
        """Return whether a member wrote this view to the witness at `path` and acknowledged with
        its vote.
        """
        return any(
            incarnation in self._by_witness[number]
            and self._written.get((path, incarnation), 0) >= number
            for incarnation in incarnations
        )
