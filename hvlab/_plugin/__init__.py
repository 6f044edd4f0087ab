"""The internals of the pytest plugin. Start with its hooks, in `hvlab/plugin.py`.

A lab reaches the plugin through `notes.py`, `names.py` and `progress.py`, which need no pytest.
"""
