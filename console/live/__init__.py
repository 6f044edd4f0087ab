"""The views that Failover Cluster Manager lacks: the live picture, migrations and faults.

Start with extension.py, which registers them. picture.py, timeline.py, attempt.py, rates.py and
memory_map.py turn API data into markup, and the *_view.py modules put that on a page. faults.py is
the interface to whatever injects faults; the lab implements it.
"""
