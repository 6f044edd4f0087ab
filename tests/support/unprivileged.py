"""Runs programs without root's rights, for tests in which a bug could restart the machine."""

import os
from pathlib import Path

NOBODY = 65534
READ_ONLY = "+dac_read_search"
"""The one capability that is kept, because Python and pwsh may be installed in root's home."""

WITHOUT_CAPABILITIES = ["unshare", "--map-user=1000", "--map-group=1000"]
"""An ordinary user who owns root's files, for a program that enters a user namespace of its own.

There it would lose the capability that `unprivileged` keeps.
"""


def unprivileged(home: Path) -> list[str]:
    """Return the prefix for a command line, and give its user the folder `home`."""
    if os.getuid() != 0:
        return []
    os.chown(home, NOBODY, NOBODY)
    return [
        *("setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"),
        *(f"--inh-caps={READ_ONLY}", f"--ambient-caps={READ_ONLY}"),
        "--securebits=+no_setuid_fixup",  # or access(2), which .NET calls, ignores the capability
    ]
