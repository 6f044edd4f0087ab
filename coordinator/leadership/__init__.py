"""Leadership: election, taking over, handshake checks and database restore.

Start with `leading.py`, the steps from acquiring a term to leading. `candidacy.py` is the election
among several coordinators. `forcing.py` leads without quorum, if an operator asks for that. The
`db_*` modules copy the database to the disk witness and restore it from there.
"""
