import subprocess
import sys

from agent.migration.io.load_meter import LoadMeter

BUSY_RELAY = """
import socket, time
listener = socket.socket(socket.AF_UNIX)
listener.bind("relay.sock")
listener.listen()
print(flush=True)
input()
while time.process_time() < 0.3:
    pass
print(flush=True)
input()
"""


def test_busy_relay_counts_although_the_agent_is_idle(tmp_path):
    argv = [sys.executable, "-c", BUSY_RELAY]
    with subprocess.Popen(
        argv, cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0
    ) as relay:
        try:
            relay.stdout.readline()
            with_relay = LoadMeter(tmp_path / "relay.sock")
            without_relay = LoadMeter(tmp_path / "absent.sock")
            relay.stdin.write(b"\n")
            relay.stdout.readline()
            assert with_relay.read().busy_share > 0.5 > without_relay.read().busy_share
        finally:
            relay.kill()
