"""The environment for commands that a test runs."""

import os

from lab.process.watchdog import TAGS_VARIABLE
from protocol.io.packages import FORK_SERVER_VARIABLE


def without_settings(*kept):
    """Return this process's environment without the user's settings of hvlab, except `kept`.

    The test run's fork server and watchdog stay known.
    """
    passed_on = {FORK_SERVER_VARIABLE, TAGS_VARIABLE, *kept}
    return {
        name: value
        for name, value in os.environ.items()
        if name in passed_on or not name.startswith("HVLAB_")
    }
