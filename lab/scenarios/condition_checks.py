"""Static checks that find conditions which can never hold, such as unknown names."""

from lab.scenarios.conditions import COMPARE, Comparison, Condition, Ended, Reached, RunsOn
from lab.scenarios.script import Script
from lab.topology.marked_yaml import did_you_mean
from protocol.units import plural

MOVING = ("migrate", "drain", "stop-node")
"""Commands that can start a migration."""

OF_MIGRATIONS = ("blackout", "rounds", "round", "sent")


def impossible(condition: Condition, script: Script) -> str:
    """Return why the condition can never hold in this script, or an empty string if it can."""
    migrations = sum(line.words.startswith("migrate ") for line in script.lines)
    match condition:
        case RunsOn(vm, node):
            vms = [line.words.split()[1] for line in script.lines if line.words.startswith("vm ")]
            for word, known in ((vm, vms), (node, (*script.nodes, *script.spares))):
                if word not in known:
                    return f"unknown name {word!r}: {did_you_mean(word, known)}"
        case Ended(attempt) if not script.has("drain") and not 1 <= attempt <= migrations:
            return (
                f"there is no attempt {attempt}: the script requests "
                f"{plural(migrations, 'migration')}"
            )
        case Reached(attempt) if not (attempt and any(map(script.has, MOVING))):
            return f"the script starts no migration, so there is no attempt {attempt}"
        case Comparison(figure) if figure in OF_MIGRATIONS and not (
            migrations or script.has("drain")
        ):
            return f"the script starts no migration, so {figure!r} is never measured"
        case Comparison(figure, how, bound):
            most = _most(figure, script)
            values = [0.0, min(bound, most), max(0.0, bound - 1), most]
            if not any(COMPARE[how](value, bound) for value in values if value <= most):
                return f"{figure} is never {how} {bound:g}"
    return ""


def _most(figure: str, script: Script) -> float:
    """Return the largest value that the metric can have in this script."""
    match figure:
        case "sent":
            return 1.0
        case "members":
            return float(len(script.nodes) + len(script.spares))
        case "running":
            return float(sum(line.words.startswith("vm ") for line in script.lines))
    return float("inf")
