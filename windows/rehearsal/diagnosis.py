"""Says why a clean run is no standard for the cases, and what to try next."""

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass

from protocol.client.calls import Call
from windows.rehearsal.failed_changes import UNBOUND, find_open_errors
from windows.rehearsal.faults.restarts import was_restarted
from windows.rehearsal.outline import Outline
from windows.rehearsal.run import Place, Run, describe_place

STUB_FILE = "stubs.ps1"
SETUP_FILE = "setup.ps1"
TIMEOUT_FACTOR = 4

HOST_NAME = re.compile(r"[^\W\d][\w-]*")
"""Matches neither an address nor a wildcard."""

UNANSWERED_YES_OR_NO = re.compile(r"\by/n\b.*: *$", re.IGNORECASE | re.MULTILINE)
"""Matches a y/n question in the script's output that has no answer after its colon."""


@dataclass(frozen=True, slots=True)
class Diagnosis:
    reason: str
    options: Sequence[str] = ()
    """What to add to the command."""

    arguments: Sequence[str] = ()
    """What to add to the script's arguments."""

    preparation: str = ""
    """What only the user can supply before the command helps."""

    suggests_static_check: bool = False
    """`hvlab shell --check` can list this problem, and others of its kind."""


def diagnose(clean: Run, outline: Outline) -> Diagnosis | None:
    """Return None if the cases can be compared with this run."""
    if not (problem := _find_problem(clean)):
        return None
    if clean.prompts:
        place = describe_place(clean.prompts[0])
        reason = f"the script's question at {place} had no answer"
        if clean.exit_code != 0:
            reason += f", and {problem}"
        if clean.errors:
            reason += f". Its first error is {describe_error(clean.errors[0])}"
        if len(clean.prompts) == 1 and UNANSWERED_YES_OR_NO.search(clean.output):
            return Diagnosis(reason, ["--answer=y"])
        answers = ["--answer=ANSWER"] * len(clean.prompts)
        return Diagnosis(reason, answers, preparation="put in each ANSWER")
    if error := _first_error(clean):
        return _of_error(clean, error, f"{problem}. Its first error is {describe_error(error)}")
    if clean.unfinished:
        return Diagnosis(problem, ["--timeout", f"{math.ceil(TIMEOUT_FACTOR * clean.seconds)}s"])
    if outline.uncalled and clean.exit_code == 0 and not clean.calls:
        reason = f"the file only defines {', '.join(outline.uncalled)}, which nothing calls"
        return Diagnosis(reason, ["--function", outline.uncalled[0]])
    return _with_stubs(clean, problem)


def diagnose_open_error(clean: Run, place: Place) -> Diagnosis:
    """Of a run that went on after an error at `place`."""
    error = next(error for error in find_open_errors(clean) if clean.place_of(error) == place)
    reason = (
        "the script has an error on a healthy lab, so the end of that run is no goal for the "
        f"cases. It is {describe_error(error)}"
    )
    return _of_error(clean, error, reason)


def merge_options(given: Sequence[str], suggested: Sequence[str]) -> list[str]:
    """A suggested value replaces the given one, but the user's own files stay in use."""
    options = list(given)
    match suggested:
        case ["--timeout" | "--node-names" | "--cluster-name" as name, value] if name in given:
            options[options.index(name) + 1] = value
        case [option] if option.startswith("--setup="):
            if not any(word.startswith("--setup=") for word in given):
                options.append(option)
        case [option] if option.startswith("--stubs=") and option in given:
            pass
        case _:
            options += suggested
    return options


def describe_error(error: Call) -> str:
    command = f"{error.cmdlet}: " if error.cmdlet else ""
    return f"at {describe_place(Place.of(error))}: {command}{error.error}"


def _find_problem(clean: Run) -> str:
    if clean.unfinished:
        return f"there is no clean run: {clean.unfinished}"
    if clean.hang is not None:
        return f"the script hangs on a healthy lab, at {describe_place(clean.hang.place)}"
    if clean.exit_code != 0 and not clean.died_with_node:
        return f"the script fails on a healthy lab, with exit code {clean.exit_code}"
    has_restarted = any(was_restarted(clean, node) for node in clean.before.nodes)
    if not has_restarted and all(call.result == "failed" for call in clean.changes):
        return "the script changes nothing through the lab's cmdlets, so no fault fits it"
    return ""


def _first_error(clean: Run) -> Call | None:
    """An error that the script has caught or silenced counts only if it has shown none."""
    failed = [call for call in clean.calls if call.result == "failed"]
    return next(iter(clean.errors or failed), None)


def _of_error(clean: Run, error: Call, reason: str) -> Diagnosis:
    if error.error_code == UNBOUND and not clean.missing:
        return Diagnosis(reason, suggests_static_check=True)
    match error.error_code:
        case "missing-parameter" if error.missing_names:
            arguments = [word for name in error.missing_names for word in (f"-{name}", "VALUE")]
            return Diagnosis(reason, arguments=arguments, preparation="put in each VALUE")
        case "unknown-node" if names := _unknown_names(clean, error.error_code):
            nodes = {name.lower(): name for name in (*clean.before.nodes, *names)}
            return Diagnosis(reason, ["--node-names", ",".join(nodes.values())])
        case "unknown-cluster" if names := _unknown_names(clean, error.error_code):
            return Diagnosis(reason, ["--cluster-name", names[0]])
        case "confirmation-required":
            return Diagnosis(reason, ["--answer=y"])
        case "unknown-vm" | "unknown-group" | "unknown-vhd" | "PathNotFound":
            return _with_setup(reason)
    return _with_stubs(clean, reason)


def _unknown_names(clean: Run, code: str) -> list[str]:
    """Return the host names that errors with this code miss, without their domains."""
    errors = [call for call in (*clean.errors, *clean.calls) if call.error_code == code]
    hosts = [name.partition(".")[0] for error in errors for name in error.missing_names]
    return [host for host in hosts if HOST_NAME.fullmatch(host)]


def _with_setup(reason: str) -> Diagnosis:
    preparation = "make the --setup script create what your script expects"
    return Diagnosis(reason, [f"--setup={SETUP_FILE}"], preparation=preparation)


def _with_stubs(clean: Run, reason: str) -> Diagnosis:
    if not clean.missing:
        return Diagnosis(reason, preparation="remove the cause of that")
    preparation = f"add the stubs that this report lists to {STUB_FILE}"
    return Diagnosis(reason, [f"--stubs={STUB_FILE}"], preparation=preparation)
