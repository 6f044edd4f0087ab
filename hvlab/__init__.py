"""A failover cluster with live migration that tests can start, break and inspect.

```python
from hvlab import Lab

async with Lab(nodes=3) as lab:
    await lab.create_vm("sql01", node="node1")
    assert (await lab.migrate("sql01", to="node2")).outcome == "completed"
```

Installing hvlab also provides the pytest fixtures `lab` and `cluster`. See
docs/how-to/testing-your-cluster.md.
"""

import importlib
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from hvlab._public import *  # noqa: F403
    from hvlab._public import __version__ as __version__
else:
    # Every pytest run and every command imports this package, and most of them need none of it.
    def __getattr__(name: str) -> object:
        if name in ("__all__", "__version__") or not name.startswith("_"):
            public = importlib.import_module("hvlab._public")
            names = ("__all__", "__version__", *public.__all__)
            globals().update({each: getattr(public, each) for each in names})
        if name not in globals():
            raise AttributeError(f"module 'hvlab' has no attribute {name!r}")
        return globals()[name]

    def __dir__() -> list[str]:
        return sorted({*__getattr__("__all__"), *globals()})
