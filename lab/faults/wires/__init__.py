"""Network links of a running lab: `faults.py` cuts, slows and heals them, and `probe.py` measures
them.
"""
