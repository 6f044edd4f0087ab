"""The API's responses about nodes, VMs, groups and migrations, as types of plain dicts.

The coordinator returns them and clients read them, so mypy checks both sides. Nothing validates a
response at run time.

The OpenAPI schemas derive from these types, with their names and docstrings. In `Annotated`, a
string describes the field, an enum lists the values of a `str`, and `Default` makes it optional.
"""
