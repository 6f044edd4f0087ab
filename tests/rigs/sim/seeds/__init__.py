"""The seeded runs of `make sim`.

Start at `runner`, which has the loop. Each `*_seeds` module supplies the phases and the `PROFILE`
of one kind of seed; `migration_seeds` is the default.
"""
