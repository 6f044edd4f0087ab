"""The two kinds of VM network adapter, used by the VM worker.

adapter.py is a macvlan interface, built on netlink.py and tcp_repair.py. proxy_adapter.py is a
tunnel to the lab's relay. A Linux guest uses switch_link.py instead,
for its frames and its console.
"""
