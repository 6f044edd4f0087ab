"""The example project passes, with an image of this machine's PostgreSQL in place of its own."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from lab.oci.convert import VARIABLE
from tests.support.container_images import entry, folder, save_image, with_libraries
from tests.support.needs import needs_linux_guest, needs_program
from tests.support.unprivileged import unprivileged

EXAMPLE = Path(__file__).parents[3] / "docs/examples/postgres"
UID = 999

pytestmark = [
    needs_linux_guest,
    needs_program("debugfs", "e2fsprogs"),
    needs_program("pg_ctlcluster", "postgresql"),
]


def entries_of(root, name, **fields):
    for path in (root, *sorted(root.rglob("*"))):
        inside = f"{name}/{path.relative_to(root)}".removesuffix("/.")
        if path.is_dir():
            yield folder(inside, **fields)
        else:
            yield entry(inside, path.read_bytes(), **fields)


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    home = tmp_path_factory.mktemp("postgres")
    version = max(Path("/usr/lib/postgresql").glob("*/bin/postgres")).parents[1]
    programs = [
        "/bin/sh",
        version / "bin/postgres",
        version / "bin/psql",
        version / "lib/libpqwalreceiver.so",
    ]
    data = home / "data"
    initdb = [version / "bin/initdb", "--no-sync", "--no-locale", "-U", "postgres", data]
    subprocess.run([*unprivileged(home), *initdb], cwd=home, check=True)
    (data / "postgresql.conf").write_text("listen_addresses = '*'\nunix_socket_directories = ''\n")
    (data / "pg_hba.conf").write_text("host all all all trust\nhost replication all all trust\n")
    zones = Path("/usr/share/postgresql", version.name, "timezonesets")
    files = [
        *with_libraries(programs),
        *entries_of(zones, zones),
        *entries_of(data, "data", uid=UID, mode=0o700),
    ]
    copy = shutil.copytree(EXAMPLE, home / "project")
    save_image(
        copy / "postgres.tar",
        [files],
        Cmd=["postgres"],
        Env=[f"PATH={version}/bin:/bin", "PGDATA=/data"],
        ExposedPorts={"5432/tcp": {}},
        User=str(UID),
    )
    return copy


@pytest.mark.parametrize(
    "name",
    [
        "every_acknowledged_row_survives",
        "rows_are_lost_without_fsync",
        "promoted_replica_lacks_the_rows",
    ],
)
def test_example_passes(project, tmp_path, name):
    settings = {
        "HVLAB_HOME": str(tmp_path / "home"),
        "HVLAB_KEPT_LABS": str(project / "kept-labs"),
        VARIABLE: str(project / "cache"),
    }

    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "--basetemp", tmp_path / "pytest", "-k", name],
        cwd=project,
        env={**os.environ, **settings},
        capture_output=True,
        text=True,
        check=False,
    )

    assert done.returncode == 0, done.stdout + done.stderr
    assert "1 passed" in done.stdout
