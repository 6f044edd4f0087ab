"""The list of the names that `hvlab._shared` supplies."""

from protocol.advice import advise
from protocol.client.calls import Call
from protocol.client.errors import (
    Failed,
    Inconclusive,
    LabError,
    LeaderWithoutTls,
    Refused,
    RequestRefused,
    ServerError,
    Unreachable,
    python_message,
)
from protocol.client.gaps import ACCEPTED_FILE, Gap, join_names
from protocol.client.io.api_client import RETRY_TIMEOUT_S, ApiClient
from protocol.client.io.batch import (
    BATCH,
    ERRORS,
    HVLAB,
    Command,
    CommandPool,
    in_thread,
    warning_handlers,
)
from protocol.client.io.calls import read_calls
from protocol.client.io.container_images import convert_image
from protocol.client.io.http import Transport
from protocol.client.io.journal import JournalReader
from protocol.client.io.named_clients import client_command
from protocol.client.io.program_files import pack_files
from protocol.client.io.site import Site, find_site
from protocol.client.named_clients import ClientEntry
from protocol.error_codes import ErrorCode
from protocol.event_ids import EventId
from protocol.failure_causes import PROGRAM_EXITED
from protocol.guest_ports import SERVICES
from protocol.io import private_network, timeouts
from protocol.io.owner_gate import LOSS_TAG, REFUSAL_TAG
from protocol.io.packages import ACCELERATOR_VARIABLE, child_environment
from protocol.io.processes import PipedChild, kill_group, start_child
from protocol.units import require_units
from protocol.version import VERSION
from protocol.vm_switch import CLIENT_NAME_SERVER, host_label

__all__ = [
    "ACCELERATOR_VARIABLE",
    "ACCEPTED_FILE",
    "BATCH",
    "CLIENT_NAME_SERVER",
    "ERRORS",
    "HVLAB",
    "LOSS_TAG",
    "PROGRAM_EXITED",
    "REFUSAL_TAG",
    "RETRY_TIMEOUT_S",
    "SERVICES",
    "VERSION",
    "ApiClient",
    "Call",
    "ClientEntry",
    "Command",
    "CommandPool",
    "ErrorCode",
    "EventId",
    "Failed",
    "Gap",
    "Inconclusive",
    "JournalReader",
    "LabError",
    "LeaderWithoutTls",
    "PipedChild",
    "Refused",
    "RequestRefused",
    "ServerError",
    "Site",
    "Transport",
    "Unreachable",
    "advise",
    "child_environment",
    "client_command",
    "convert_image",
    "find_site",
    "host_label",
    "in_thread",
    "join_names",
    "kill_group",
    "pack_files",
    "private_network",
    "python_message",
    "read_calls",
    "require_units",
    "start_child",
    "timeouts",
    "warning_handlers",
]
