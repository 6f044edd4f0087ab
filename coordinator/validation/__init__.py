"""Cluster validation, modelled on Test-Cluster.

Start with `catalogue`, the list of tests. `runner` drives a validation through the measurement
`steps`, which fill in `facts`. The tests in `cluster`, `networks`, `storage` and `system` evaluate
the facts, and `results` and `report` present the findings.
"""
