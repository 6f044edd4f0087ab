"""The Ansible inventory of a lab's endpoints."""

import enum
from collections.abc import Iterable, Mapping
from typing import Any


class Connection(enum.StrEnum):
    """Ansible's connection plugins for WinRM."""

    WINRM = "winrm"
    PSRP = "psrp"


_CONNECTION_VARIABLES: Mapping[Connection, Mapping[str, object]] = {
    Connection.WINRM: {
        "ansible_winrm_scheme": "http",
        "ansible_winrm_transport": "ntlm",
        "ansible_winrm_proxy": None,
    },
    Connection.PSRP: {
        "ansible_psrp_protocol": "http",
        "ansible_psrp_auth": "ntlm",
        "ansible_psrp_ignore_proxy": True,
    },
}
_HTTPS_VARIABLES = {
    Connection.WINRM: ("ansible_winrm_scheme", "ansible_winrm_ca_trust_path"),
    Connection.PSRP: ("ansible_psrp_protocol", "ansible_psrp_ca_cert"),
}
"""The variables for the URL's scheme and for the CA file."""


def build_inventory(
    host: str,
    ports: Mapping[str, int],
    user: str,
    password: str,
    connection: Connection,
    groups: Iterable[str] = (),
    ca_file: str = "",
) -> dict[str, Any]:
    """Return the inventory in the structure that Ansible reads from a YAML or JSON file.

    `ports` is by node. Each of `groups` gets all nodes. With `ca_file`, it uses HTTPS.
    """
    scheme, trust = _HTTPS_VARIABLES[connection]
    children: dict[str, Any] = {group: {"hosts": {node: {} for node in ports}} for group in groups}
    return {
        "all": {
            "hosts": {
                node: {"ansible_host": host, "ansible_port": port} for node, port in ports.items()
            },
            "vars": {
                "ansible_connection": connection.value,
                "ansible_user": user,
                "ansible_password": password,
                **_CONNECTION_VARIABLES[connection],
                **({scheme: "https", trust: ca_file} if ca_file else {}),
            },
            **({"children": children} if children else {}),
        }
    }
