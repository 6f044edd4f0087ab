"""Generates the pages of the manual that describe commands, settings and state machines."""
