"""Predicts the cost of migrating a guest from samples of its writes.

Start with prediction.py, which produces the estimates and their bounds. rounds.py simulates
pre-copy with the same policies that drive real migrations, on the working set curve from
working_set.py. samples.py and io/sampler.py take the samples, and sampling.py handles the request.
io/recorder.py records the writes as a trace instead.
"""
