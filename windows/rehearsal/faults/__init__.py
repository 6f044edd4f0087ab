"""The faults of a rehearsal. Start reading at `case`.

A new fault is a subclass of `Case`, listed in `kinds`. Only its `arm` does I/O, through `injector`.
"""
