"""The settings of a VM, described once.

`table` lists them, and `setting` defines an entry. The store, the API, the command line,
topologies, exports and the console read the table. It uses no Pydantic, which is too slow to import
for agents and the command line.
"""
