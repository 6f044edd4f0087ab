"""Measures work in executed source lines, which do not depend on the machine or its load."""

import contextlib
import sys


class Lines:
    """Counts the executed lines of the modules with these prefixes, or of all modules."""

    def __init__(self, *prefixes):
        self.prefixes = prefixes or ("",)
        self.count = 0

    def _trace(self, frame, event, argument):
        self.count += event == "line"
        return self._trace

    def _enter(self, frame, event, argument):
        module = frame.f_globals.get("__name__", "")
        return self._trace if module.startswith(self.prefixes) else None

    @contextlib.contextmanager
    def counted(self):
        before = sys.gettrace()
        sys.settrace(self._enter)
        try:
            yield self
        finally:
            sys.settrace(before)
