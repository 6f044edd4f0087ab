"""Traces: which pages a guest writes over time, without their contents.

trace.py defines the format, csv_import.py converts other tools' tables, and io/files.py reads and
writes the files. agent/guests/replay.py replays a trace. See docs/reference/traces.md.
"""
