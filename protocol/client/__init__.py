"""What the commands, the console and the `hvlab` package share as clients of a lab.

Start with `errors`, and then `io.api_client`. `calls` and `gaps` are what scripts report.
"""
