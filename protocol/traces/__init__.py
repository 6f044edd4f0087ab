"""Traces: which pages a guest writes over time, without their contents.

trace.py defines the format, csv_import.py converts other tools' tables, and io/files.py reads and
writes the files. agent/forecast/io/recorder.py records a trace as the text of recording.py, and
agent/guests/replay.py replays it. See docs/reference/traces.md.
"""
