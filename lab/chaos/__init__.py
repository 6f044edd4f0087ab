"""Random faults under a budget, beside people at work: `hvlab chaos`
(docs/how-to/run-chaos-tests.md).
"""
