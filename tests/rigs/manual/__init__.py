"""Generates the pages of the manual that describe settings, fabrics and state machines."""
