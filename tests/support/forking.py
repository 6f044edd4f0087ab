"""Python's warning about a fork beside threads, without the threads of the test runner.

From 3.12 on, `os.fork` warns if the process has any other thread. A pytest worker always has
two, those of xdist and of faulthandler. 3.15 raises that warning after the fork, which loses
the child.
"""

import os
import threading
import warnings

ENDING_S = 3.0
"""How long a thread may take to end once it has been told to."""

_fork = os.fork


def fork():
    """As `os.fork`, but warn beforehand, in every Python, and only of the threads of `threading`.

    The runner starts its threads without that module, which lists them at most as dummies.
    """
    others = [
        thread
        for thread in threading.enumerate()
        if thread is not threading.current_thread() and not thread.name.startswith("Dummy-")
    ]
    for thread in others:
        thread.join(ENDING_S)
        if thread.is_alive():
            warnings.warn(f"a fork beside {thread} may deadlock", DeprecationWarning, stacklevel=2)
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", ".* is multi-threaded, use of fork", DeprecationWarning)
        return _fork()
