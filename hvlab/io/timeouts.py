"""The `timeout` of `protocol/io/timeouts.py`, for the public package.

In a user's process, `protocol` may be a package of the user's. So the file is loaded by its path.
"""

import asyncio
import importlib.machinery
import types
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager

from protocol.io.packages import ROOT

_source = types.ModuleType(__name__)
_loader = importlib.machinery.SourceFileLoader(__name__, str(ROOT / "protocol/io/timeouts.py"))
_loader.exec_module(_source)

timeout: Callable[[float | None], AbstractAsyncContextManager[asyncio.Timeout, None]]
timeout = _source.timeout
