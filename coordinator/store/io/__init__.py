"""Store backends. Start with `sqlite.py`, the default; `etcd.py` serves several coordinators."""
