"""Build WS-Management requests for tests."""

from windows.winrm.requests import CMD_URI, NAMESPACES, SHELL, TRANSFER

SHELL_ID = "0F6B1C1E-8A53-4C0B-9D0E-2B7F5A3C9D11"
COMMAND_ID = "7C1D2E3F-4A5B-4C6D-8E7F-901A2B3C4D5E"
DECLARATIONS = " ".join(f'xmlns:{prefix}="{uri}"' for prefix, uri in NAMESPACES.items())


def envelope(verb, body="", *, uri=CMD_URI, shell=SHELL_ID, header=""):
    namespace = TRANSFER if verb in ("Create", "Delete", "Get") else SHELL
    selector = f'<w:SelectorSet><w:Selector Name="ShellId">{shell}</w:Selector></w:SelectorSet>'
    return (
        f"<s:Envelope {DECLARATIONS}><s:Header><a:Action>{namespace}/{verb}</a:Action>"
        f"<a:MessageID>uuid:1</a:MessageID><w:ResourceURI>{uri}</w:ResourceURI>"
        f"{selector if shell else ''}{header}</s:Header><s:Body>{body}</s:Body></s:Envelope>"
    ).encode()


def create(inner="", **options):
    return envelope("Create", f"<rsp:Shell>{inner}</rsp:Shell>", shell="", **options)
