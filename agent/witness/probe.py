"""A node's answer to the question whether it can use a witness that is not the cluster's yet."""

from agent.events import QueryAnswered
from agent.witness.record import WitnessRecord, effective_record
from protocol.messages import ProbeWitness, WitnessProbed


def answer_read(order: ProbeWitness, record: WitnessRecord | None) -> QueryAnswered:
    """Answer for a witness that the node can reach. It may still be another cluster's."""
    record = effective_record(order.cluster, record, order.witness)
    if record is None or record.cluster == order.cluster:
        return answer(order, "")
    return answer(order, f"it belongs to cluster {record.cluster}")


def answer(order: ProbeWitness, problem: str) -> QueryAnswered:
    reply = WitnessProbed(order.cluster, order.term, order.incarnation, order.request, problem)
    return QueryAnswered(reply)
