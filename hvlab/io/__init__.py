"""The I/O behind `Lab`: `api.py` calls the HTTP API, and `command.py` drives an `hvlab batch`
process.
"""
