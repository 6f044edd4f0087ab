"""Offline checks of the SAN's log against the disks' contents and the writes acknowledged to
guests.

No evidence comes from a node's agent, which may have been faulted. The SAN's log gives the order of
writes and the registered keys, the disks hold the ledger entries, and the workers' shared memory
gave the number of acknowledged entries. This module performs no I/O.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from lab.scenarios.expectations import Verdict
from protocol.disks import KEY_BYTES
from san.io.evidence import KeysSeen, Kind, Seen, WriteSeen


@dataclass(frozen=True, slots=True)
class EntryFound:
    """A ledger entry found on a LUN. `xxh64` is the hash of its blocks."""

    owner: int
    sequence: int
    epoch: int
    link: int
    sum: int
    lun: int
    lba: int
    xxh64: int


@dataclass(frozen=True, slots=True)
class Owned:
    """A disk came online at `epoch` on the node incarnation whose keys begin with `key_prefix`."""

    lun: int
    epoch: int
    life: bytes


@dataclass(frozen=True, slots=True)
class Findings:
    """The violations found, and the reasons why the check is inconclusive."""

    wrong: tuple[str, ...]
    unknown: tuple[str, ...]

    @property
    def verdict(self) -> Verdict:
        if self.wrong:
            return Verdict.FAIL
        return Verdict.INCONCLUSIVE if self.unknown else Verdict.PASS


def judged(
    log: Sequence[Seen],
    entries: Sequence[EntryFound],
    counted: Mapping[int, int],
    owners: Sequence[Owned],
    window: int,
    head_blocks: int,
) -> Findings:
    """Run all checks.

    `acknowledged` gives for each ledger the highest number of acknowledged entries that was
    observed, and `window` how many more may be on disk. `head_blocks` is the size of the LUN's
    header, where the owner writes its signature.
    """
    wrong = [*unregistered(log), *owners_out_of_turn(log, owners, head_blocks)]
    unknown = []
    by_ledger: dict[int, list[EntryFound]] = {}
    for entry in entries:
        by_ledger.setdefault(entry.owner, []).append(entry)
    for ledger in sorted({*by_ledger, *counted}):
        found = sorted(by_ledger.get(ledger, []), key=lambda entry: entry.sequence)
        wrong += broken_chain(ledger, found, counted.get(ledger, 0), window)
        late, missing = epochs_out_of_turn(ledger, found, log)
        wrong += late
        unknown += missing
        if ledger not in counted:
            unknown.append(
                f"the number of acknowledged entries of ledger {ledger:x} was not observed"
            )
    if not any(isinstance(seen, KeysSeen) for seen in log):
        unknown.append("the SAN's log has no registrations")
    if not any(counted.values()):
        unknown.append("no guest had an entry acknowledged")
    return Findings(tuple(wrong), tuple(unknown))


def unregistered(log: Iterable[Seen]) -> list[str]:
    """Find writes with a key that was not registered at the time. LUNs without keys are skipped."""
    keys: dict[int, set[tuple[str, int]]] = {}
    wrong = []
    for seen in log:
        if isinstance(seen, KeysSeen):
            keys[seen.lun] = set(seen.keys)
        elif keys.get(seen.lun) and (seen.writer, seen.key) not in keys[seen.lun]:
            wrong.append(
                f"LUN {seen.lun} accepted a write from {seen.writer} at block {seen.lba} with the "
                f"unregistered key {seen.key:016x} (at {seen.at_ns / 1000000000.0:.6f} s)"
            )
    return wrong


def owners_out_of_turn(log: Iterable[Seen], owners: Iterable[Owned], head_blocks: int) -> list[str]:
    """Check that only owners write a LUN's header, in epoch order, and never after being
    replaced.
    """
    wrong = []
    turns: dict[int, list[bytes]] = {}
    for owned in sorted(owners, key=lambda one: one.epoch):
        turns.setdefault(owned.lun, []).append(owned.life)
    at: dict[int, int] = {}
    for seen in log:
        if not isinstance(seen, WriteSeen) or seen.lba >= head_blocks or not seen.key:
            continue
        life = seen.key.to_bytes(KEY_BYTES, "big")[:-1]
        wanted, now = turns.get(seen.lun, []), at.get(seen.lun, 0)
        later = [number for number in range(now, len(wanted)) if wanted[number] == life]
        if later:
            at[seen.lun] = later[0]
        elif wanted:
            what = "had been replaced as its owner" if life in wanted else "never owned it"
            wrong.append(
                f"LUN {seen.lun} accepted a signature from incarnation {life.hex()}, which {what} "
                f"(at {seen.at_ns / 1000000000.0:.6f} s)"
            )
    return wrong


def broken_chain(ledger: int, found: Sequence[EntryFound], counted: int, window: int) -> list[str]:
    """Check that each acknowledged entry exists once, links to its predecessor and has no lower
    epoch.

    Up to `window` unacknowledged entries may follow.
    """
    by_number: dict[int, EntryFound] = {}
    wrong = []
    for entry in found:
        twin = by_number.setdefault(entry.sequence, entry)
        if twin is not entry:
            wrong.append(f"ledger {ledger:x} has entry {entry.sequence} twice")
    for number in range(1, counted + 1):
        here, before = by_number.get(number), by_number.get(number - 1)
        if here is None:
            wrong.append(f"entry {number} of ledger {ledger:x} was acknowledged but is lost")
        elif before is not None and here.link != before.sum:
            wrong.append(f"entry {number} of ledger {ledger:x} does not link to entry {number - 1}")
        elif before is not None and here.epoch < before.epoch:
            wrong.append(
                f"entry {number} of ledger {ledger:x} has epoch {here.epoch}, but the previous "
                f"one has epoch {before.epoch}"
            )
    last = max(by_number, default=0)
    if last > counted + window:
        wrong.append(
            f"ledger {ledger:x} has entry {last} on disk, but the last acknowledged one is "
            f"{counted}"
        )
    return wrong


def epochs_out_of_turn(
    ledger: int, found: Iterable[EntryFound], log: Iterable[Seen]
) -> tuple[list[str], list[str]]:
    """Check in the SAN's log that no entry of an older epoch was accepted after one of a newer
    epoch.

    Return the violations, and messages for the entries that are missing from the log.
    """
    written: dict[tuple[int, int, int], list[int]] = {}
    for turn, seen in enumerate(log):
        if isinstance(seen, WriteSeen) and seen.kind is Kind.WRITE:
            written.setdefault((seen.lun, seen.lba, seen.xxh64), []).append(turn)
    first: dict[int, int] = {}
    last: dict[int, tuple[int, int]] = {}
    missing = []
    for entry in found:
        turns = written.get((entry.lun, entry.lba, entry.xxh64))
        if turns is None:
            missing.append(
                f"entry {entry.sequence} of ledger {ledger:x} is missing from the SAN's log"
            )
            continue
        first[entry.epoch] = min(first.get(entry.epoch, turns[0]), turns[0])
        newest = last.get(entry.epoch, (-1, 0))
        last[entry.epoch] = max(newest, (turns[-1], entry.sequence))
    wrong = []
    for epoch, (turn, sequence) in sorted(last.items()):
        newer = [other for other, began in first.items() if other > epoch and began < turn]
        if newer:
            wrong.append(
                f"the SAN accepted entry {sequence} of ledger {ledger:x} at epoch {epoch} after "
                f"epoch {min(newer)} had begun"
            )
    return wrong, missing
