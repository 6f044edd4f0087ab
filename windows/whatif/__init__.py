"""`hvlab whatif`: what a topology's cluster does when a part fails or a node is drained.

`cases.py` lists the failures, `wiring.py` says what each leaves connected, and `votes.py` which
choices it leaves to Windows. `answers.py` plays each as a scenario. `findings.py` and `switches.py`
read the result, `unknowns.py` qualifies it by what the topology does not know, and `remedies.py`
has the fixes. `summary.py` words the answer; `report.py` presents it as text, `page.py` as HTML.
"""
