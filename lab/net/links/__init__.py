"""A deterministic model of a network link, without I/O.

Start with `link`. `impairment` describes rate, delay and loss, `queues` schedules traffic classes,
`randomness` draws each packet's outcome, and `measured` compares measurements with the settings.
"""
