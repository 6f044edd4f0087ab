"""The release of hvlab. A test keeps it equal to pyproject.toml and `hvlab.__version__`."""

VERSION = "0.10.0"
