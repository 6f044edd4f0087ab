"""`hvlab rehearse`: run a user's script on a healthy lab, then under each fault that fits it.

Start reading at `rehearsal`. `plan` derives the cases from `faults`, `trial` runs one on a new lab,
and `judge` compares that run with the clean one. `plan`, `judge`, `pacing`, `snapshot`, `run` and
`writes` are pure.
"""
