"""The wire protocol and the types that all hvlab programs share.

Start with names.py (shared types) and messages/ (every message). errors.py classifies errors as
definite or indefinite. schema.py, codec.py and framing.py serialise messages, and io/link.py
carries them over TCP. iscsi/ and scsi/ hold the storage protocols, and vm_settings/ the table of a
VM's settings.

Every message that carries authority names its term, incarnation, epoch or attempt, so that the
receiver can reject stale ones. A typical exchange, from joining to a completed live migration:

```text
agent 1     -> coordinator  Hello            node, incarnation, newest term and view seen
            <- coordinator  Welcome          leader's term and timing parameters
            <- coordinator  ProposeView      view 17: members and votes
            -> coordinator  ViewAcked        lease grants to non-members have expired
agent 1     -> agent 2      Heartbeat        seq 981 (UDP, on every network)
            <- agent 2      HeartbeatAnswer  lease grant for 5 s; a quorum of grants is a lease
coordinator -> agents       Ping             leadership check
            <- agents       Pong             lease, routes and VMs
coordinator -> agent 2      Reserve          reserve memory for sql01, attempt 7, epoch 3 (S3)
            <- agent 2      Reserved         memory reserved, listening for the source
coordinator -> agent 1      Migrate          connect to the target with this token (S4)
agent 1     -> agent 2      StreamHello      per connection; then pages and RoundEnded
agent 1     -> agent 2      StopDecided      switchover is next (S7)
agent 1     -> agent 2      DeviceState      device state and memory digest (S9)
            <- agent 2      StateReceived    then OpenStorage and StorageOpened (S10)
agent 1     -> coordinator  CommitRequest    the source gives up its right to abort
coordinator -> both         Decided          committed: agent 2 owns sql01 at epoch 4 (S11)
            <- both         Ended            cleaned up, with the blackout breakdown
```
"""
