"""The faults that the seeds and the matrix inject.

Start at `catalog`, which defines the `Fault` protocol and lists the faults by name.
"""
