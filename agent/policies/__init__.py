"""Migration policies: how pre-copy rounds are paced, and when and how they end (S7).

A policy is called after every round and returns a decision with a reason. It has no state, clock or
side effects, and its only input is `Seen`, so it can be replayed and simulated. Start with
`interface`; `basic` has the simplest examples.
"""

from agent.policies.interface import Another, Decision, Policy, PostCopy, Seen, Stop
from agent.policies.invoke import Failed, ask
from agent.policies.registry import BUILT_IN, DEFAULT_POLICY, PolicyRegistry

__all__ = (
    "BUILT_IN",
    "DEFAULT_POLICY",
    "Another",
    "Decision",
    "Failed",
    "Policy",
    "PolicyRegistry",
    "PostCopy",
    "Seen",
    "Stop",
    "ask",
)
