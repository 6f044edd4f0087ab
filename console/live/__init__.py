"""The views that Failover Cluster Manager lacks: the live picture, migrations, clients and faults.

Start with extension.py, which registers them. picture.py, timeline.py, attempt.py, rates.py,
memory_map.py and client_strip.py turn data into markup, and the *_view.py modules put that on a
page. faults.py and clients.py have the interfaces to whatever injects faults and runs a VM's
client; the lab implements them.
"""
