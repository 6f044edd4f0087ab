"""The entry point of the `hvlab` command. Installed scripts and PowerShell modules name it."""

import sys

from hvlab._packaging.paths import ROOT


def main() -> None:
    """Run the `hvlab` command."""
    if sys.platform != "linux":  # the imports below would fail with a traceback
        system = {"win32": "Windows", "darwin": "macOS"}.get(sys.platform, sys.platform)
        sys.exit(
            f"error: hvlab needs Linux, but this is {system}. Use a Linux VM or WSL 2, "
            "or Docker: see docs/how-to/install.md."
        )
    sys.path.insert(0, str(ROOT))
    from lab.start import main as run

    run()
