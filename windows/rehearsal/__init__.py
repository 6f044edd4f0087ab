"""`hvlab rehearse`: run a user's script on a healthy lab, then under each fault that fits it.

Start reading at `rehearsal`. `plan` derives the cases from `faults`, `selection` picks from them,
`trial` runs one on a new lab, and `judge` finds the harm in that run. `story`, `explanation` and
`advice` put the results into words for `report` and `page`. `plan`, `selection`, `judge` and its
rules, `pacing`, `snapshot`, `run` and `writes` are pure.
"""
