"""The HTTP API.

Start with `handlers.registry`, the route table from which `server` and `openapi` are built.
`schemas` has the request and response models, `event_stream` the server-sent events, and `metrics`
the Prometheus metrics.
"""
