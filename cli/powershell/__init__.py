"""The PowerShell interpreter and FailoverClusters cmdlets behind `hvlab shell`.

Start at `running.py`, which runs a script, or `conversing.py`, the interactive session.
`parsing.py` builds the syntax tree, `evaluator.py` evaluates it, and `catalogue.py` lists the
cmdlets.
"""
