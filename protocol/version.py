"""The release of hvlab. A test keeps it equal to pyproject.toml."""

VERSION = "0.11.0"

UNSTATED_RELEASE = "0.9.0 or earlier"
"""The release of a program or lab that states none."""

UPGRADE_STEPS = "stop the cluster, install one release on every machine, and start it again"


def describe_other_release(release: str | None, own: str) -> str:
    """Return why the program `own` refuses a peer of `release`, and the remedy."""
    return (
        f"it runs hvlab {release or UNSTATED_RELEASE}, but {own} runs hvlab {VERSION}: "
        f"{UPGRADE_STEPS}"
    )
