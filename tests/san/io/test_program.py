"""The SAN process: ready line, admin socket, shutdown and startup errors."""

import asyncio
import json
import stat
import sys
from pathlib import Path

import pytest

from protocol.errors import Refused
from san.io.program import read_chap, unit_id
from tests.san.io.serving import TARGET, run_tool, serving
from tests.support.needs import needs_program


async def asked(state: Path, *lines: object) -> list[dict[str, object]]:
    reader, writer = await asyncio.open_unix_connection(state / "admin.sock")
    answers = []
    for line in lines:
        writer.write(json.dumps(line).encode() + b"\n")
        answers.append(json.loads(await reader.readline()))
    writer.close()
    await writer.wait_closed()
    return answers


async def test_san_reports_target_and_luns_and_exits_cleanly(tmp_path: Path) -> None:
    async with serving(tmp_path, "--lun", "more:1MiB") as san:
        assert san.ready["target"] == TARGET
        assert san.ready["luns"] == {name: unit_id(TARGET, name) for name in ("data", "more")}
        for file in (tmp_path / "luns").iterdir():
            assert stat.S_IMODE(file.stat().st_mode) == 0o600
        assert await san.stop() == 0


async def test_admin_socket_cuts_and_heals_connections(tmp_path: Path) -> None:
    async with serving(tmp_path) as san:
        reader, writer = await asyncio.open_connection(*san.ready["portals"][0].rsplit(":", 1))
        while not (await asked(tmp_path, {"do": "show"}))[0]["connections"]:
            continue
        (cut,) = await asked(tmp_path, {"do": "cut", "from": "127.0.0.1"})
        assert cut == {"closed": 1}
        with pytest.raises((ConnectionResetError, asyncio.IncompleteReadError)):
            await reader.readexactly(1)
        writer.transport.abort()

        (healed, slow, shown, off) = await asked(
            tmp_path,
            {"do": "heal", "from": "127.0.0.1"},
            {"do": "slow", "delay_s": 0},
            {"do": "show"},
            {"do": "dance"},
        )

    assert (healed, slow) == ({"closed": 0}, {"delay_s": 0.0})
    assert shown == {"connections": [], "cut": [], "delay_s": 0.0}
    assert "invalid request" in str(off["error"])


async def refused(state: Path, *args: str) -> str:
    code, output = await run_tool(sys.executable, "-m", "san", "--state-dir", str(state), *args)
    assert code in (1, 2), output
    return output.strip().splitlines()[-1]


PORTAL = ("--portal", "127.0.0.1:0")


@pytest.mark.parametrize(
    ("args", "fragment"),
    [
        ((*PORTAL, "--lun", "data"), "NAME=SIZE"),
        ((*PORTAL, "--lun", "data=1000"), "multiple of 512"),
        ((*PORTAL, "--lun", "../x=1MiB"), "NAME=SIZE"),
        ((*PORTAL, "--lun", "a=1MiB", "--lun", "a=1MiB"), "same name"),
        (("--portal", "x", "--lun", "a=1MiB"), "ADDR:PORT"),
        (("--portal", "192.0.2.1:0", "--lun", "a=1MiB"), "cannot listen"),
        ((*PORTAL, "--lun", "a=1MiB", "--target", "disk"), "invalid iSCSI name"),
        ((*PORTAL, "--lun", "a=1MiB", "--chap-file", "/nowhere"), "name and secret"),
    ],
)
async def test_invalid_arguments_exit_with_error_message(
    tmp_path: Path, args: tuple[str, ...], fragment: str
) -> None:
    assert fragment in await refused(tmp_path, *args)


async def test_a_disk_is_never_resized(tmp_path: Path) -> None:
    async with serving(tmp_path, size="1MiB") as san:
        assert await san.stop() == 0

    assert "1048576 bytes" in await refused(tmp_path, *PORTAL, "--lun", "data=2MiB")


def chap_file(folder: Path, mode: int = 0o600, **fields: str) -> Path:
    path = folder / "chap.json"
    path.write_text(json.dumps(fields))
    path.chmod(mode)
    return path


@pytest.mark.parametrize(
    ("mode", "fields", "fragment"),
    [
        (0o644, {"name": "a", "secret": "twelve bytes"}, "chmod 600"),
        (0o600, {"name": "a", "secret": "short"}, "at least 12"),
        (0o600, {"name": "a"}, "secret"),
        (
            0o600,
            {"name": "a", "secret": "x" * 12, "mutual_name": "b", "mutual_secret": "x" * 12},
            "differ",
        ),
    ],
)
def test_insecure_or_incomplete_chap_file_is_refused(
    tmp_path: Path, mode: int, fields: dict[str, str], fragment: str
) -> None:
    with pytest.raises(Refused, match=fragment):
        read_chap(chap_file(tmp_path, mode, **fields))


@pytest.mark.parametrize(("secret", "enters"), [("twelve_bytes", True), ("other__bytes", False)])
@needs_program("iscsi-inq", "libiscsi-bin")
async def test_libiscsi_logs_in_only_with_correct_chap_secret(
    tmp_path: Path, secret: str, enters: bool
) -> None:
    path = chap_file(tmp_path, name="node1", secret="twelve_bytes")
    async with serving(tmp_path / "state", "--chap-file", str(path)) as san:
        url = san.url.replace("iscsi://", f"iscsi://node1%{secret}@")
        code, output = await run_tool("iscsi-inq", url)

    assert ("Vendor:HVLAB" in output) == enters, (code, output)


async def test_control_characters_are_escaped_in_the_log():
    script = (
        "import structlog; from san.__main__ import configure_log; configure_log(); "
        "structlog.get_logger().info('login-refused', reason='a\\x1b[2Jb', peer='c\\nd')"
    )

    code, logged = await run_tool(sys.executable, "-c", script)

    assert code == 0
    assert logged.rstrip("\n").isprintable()
    assert r"a\x1b[2Jb" in logged
