"""The release, for the API client. A test keeps it equal to `hvlab.__version__`."""

VERSION = "0.10.0"
