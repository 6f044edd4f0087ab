"""VM networking: client connections that survive a live migration.

A VM's adapter is either a real interface whose TCP state is checkpointed (tcp_state.py,
window_packets.py) or a tunnel to the lab's relay (proxy.py). Either way the connection state is
stored in guest memory while the guest is paused. Start with io/adapter.py.
"""
