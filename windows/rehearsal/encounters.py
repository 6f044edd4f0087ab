"""What the runs of a rehearsal have met besides the cluster, and the report's notes on it."""

import textwrap
from collections.abc import Iterator
from dataclasses import dataclass, field

from protocol.client.gaps import Gap
from windows.rehearsal.acceptances import Acceptances, gap_name, option_to_accept
from windows.rehearsal.run import Request, Run, describe_place
from windows.rehearsal.stubs import Stub, Stubs, draft_stub_file

LISTED_MAX = 20
FILE_LINES = 3


@dataclass(kw_only=True)
class Encounters:
    """Of all runs, because a script may send mail or meet a gap only when something fails."""

    gaps: dict[str, Gap] = field(default_factory=dict)
    """The first of each name, as `--accept` takes it."""

    missing: list[Stub] = field(default_factory=list)
    requests: list[Request] = field(default_factory=list)
    acceptable_names: set[str] = field(default_factory=set)
    """Of the findings, also those that did not repeat, and of the cases without a result."""

    def add(self, run: Run) -> None:
        for gap in run.gaps:
            self.gaps.setdefault(gap_name(gap), gap)
        self.missing = list(dict.fromkeys([*self.missing, *run.missing]))
        self.requests = list(dict.fromkeys([*self.requests, *run.requests]))

    def notes(self, stubs: Stubs, acceptances: Acceptances, *, is_complete: bool) -> Iterator[str]:
        """`is_complete` says that every case has run: a part of them cannot match everything."""
        if self.requests:
            yield self._describe_requests()
        if stubs.files:
            yield f"Stubs: {', '.join(map(str, stubs.defined)) or 'their files define none'}."
        for name, gap in self.gaps.items():
            if reason := acceptances.reason_for(name):
                yield f"Accepted gap: {gap}\n  reason  {reason}"
            else:
                yield f"Gap: {gap}\n  accept  {option_to_accept(name)}"
        if draft := draft_stub_file(self.missing, stubs):
            yield (
                "To define what hvlab lacks, save these lines in stubs.ps1, let each function "
                "return what the script expects, and add --stubs stubs.ps1:\n"
                + textwrap.indent(draft, "  ")
            )
        if is_complete:
            for name in acceptances.unused([*self.gaps, *self.acceptable_names]):
                yield f"Unused acceptance: {name} matches no finding or gap. Remove or correct it."

    def _describe_requests(self) -> str:
        lines = ["Not sent (a web request was answered with an empty 200 OK):"]
        for request in self.requests[:LISTED_MAX]:
            lines.append(f"  {describe_place(request.place)}: {request.text}")
        if (rest := len(self.requests) - LISTED_MAX) > 0:
            lines.append(f"  and {rest} more")
        return "\n".join(lines)


def describe_file_changes(clean: Run) -> Iterator[str]:
    lines = []
    for file in clean.files[:LISTED_MAX]:
        lines.append(f"  {file.change} {file.path}")
        lines += [f"    | {line}" for line in file.text.splitlines()[-FILE_LINES:]]
    if (rest := len(clean.files) - LISTED_MAX) > 0:
        lines.append(f"  and {rest} more")
    if lines:
        yield "\n".join(["Your files are unchanged. In its private copy, the clean run:", *lines])


def describe_caught_errors(clean: Run) -> Iterator[str]:
    """The cases derive from the clean run, so its user must know if that took an error path."""
    known = {(each.script, each.line) for each in clean.errors}
    known |= {(gap.script, gap.line) for gap in clean.gaps}
    messages = {
        describe_place(clean.place_of(error)): " ".join(error.error.split())
        for error in clean.caught_errors
        if (error.script, error.line) not in known
    }
    if messages:
        lines = [f"  {place}: {message}" for place, message in messages.items()]
        if (rest := len(lines) - LISTED_MAX) > 0:
            lines[LISTED_MAX:] = [f"  and {rest} more"]
        yield "\n".join(["The clean run caught or silenced these errors, and went on:", *lines])
