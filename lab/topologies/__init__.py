"""The built-in topologies, one YAML file each.

The first sentence of a file's opening comment is its summary in `hvlab topology list`.
"""
