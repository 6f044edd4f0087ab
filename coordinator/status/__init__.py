"""The read model behind the API: the cluster's state as plain data.

Start with `snapshot`, which assembles the parts from the other modules. `vm_table` is the only
part that is kept between snapshots.
"""
