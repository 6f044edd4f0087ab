"""What `hvlab` takes from `protocol`. The rest of the package imports it only from here.

This code runs in a user's process, where `protocol` may be a package of the user's.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from hvlab._shared.names import *  # noqa: F403
else:
    from hvlab._shared.private_imports import load_names

    globals().update(load_names())
