"""hvlab shares a Python environment with a project that uses the same top-level package names.

hvlab is installed offline into new virtual environments, which borrow their third-party
dependencies from the one that runs the tests. Tests share an installation, so that Python compiles
its modules once.
"""

import contextlib
import functools
import json
import sys
import sysconfig
import tarfile
import tomllib
import venv
import zipfile
from pathlib import Path

import pytest

from protocol.io.packages import PACKAGES, ROOT, package_files
from tests.support.environment import without_settings
from tests.support.wheels import build, copy_source, run

GENERIC_NAMES = [name for name in PACKAGES if name != "hvlab"]
PTH_FILE = "zzz-hvlab.pth"

# Leaves a trace, so that a test also notices an import in a process whose failure nobody reports.
USER_MODULE = """
import os
OWNER = "user"
with open(os.environ["USER_IMPORT_LOG"], "a") as log:
    print(__name__, file=log)
"""
POLICY = """
from dataclasses import dataclass
from agent.policies import Policy, Stop

@dataclass(frozen=True)
class AtOnce(Policy):
    name = "user.at-once"

    def decide(self, seen):
        return Stop("the first round is enough")
"""
TOPOLOGY = """
name: shared
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}, node3: {memory: 1GiB}}
san: {luns: [{name: data1, size: 64MiB}]}
policies: [policy.py]
"""
USER_TEST = f"""
import importlib

def test_with_a_lab(lab):
    assert lab.name
    for name in {GENERIC_NAMES}:
        assert importlib.import_module(name).OWNER == "user"
"""


def contents(wheel):
    with zipfile.ZipFile(wheel) as archive:
        return {name: archive.read(name) for name in archive.namelist()}


def write_user_code(folder, kind):
    """Write a "package" or a "module" under each of our generic names."""
    for name in GENERIC_NAMES:
        path = folder / (f"{name}/__init__.py" if kind == "package" else f"{name}.py")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(USER_MODULE)


def user_wheel(folder, kind):
    write_user_code(folder, kind)
    key = "packages" if kind == "package" else "py-modules"
    (folder / "pyproject.toml").write_text(
        f'[project]\nname = "theirs"\nversion = "1"\n[tool.setuptools]\n{key} = {GENERIC_NAMES}\n'
    )
    return build("wheel", folder)


class Environment:
    """A working directory and an HVLAB_HOME for the virtual environment `prefix`, or a new one."""

    def __init__(self, folder, prefix=None):
        self.folder, self.cwd = folder, folder / "project"
        self.cwd.mkdir()
        self.prefix = prefix or folder / "venv"
        if prefix is None:
            venv.create(self.prefix, symlinks=True)
        (self.site,) = self.prefix.glob("lib/*/site-packages")
        # Python does not read .pth files in a folder added this way, so our checkout stays hidden.
        (self.site / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
        self.import_log = folder / "imports.log"
        self.import_log.touch()
        self.env = {k: v for k, v in without_settings().items() if not k.startswith("PYT")}
        self.env |= {"HVLAB_HOME": str(folder / "home"), "USER_IMPORT_LOG": str(self.import_log)}

    def run(self, program, *args):
        return run(self.prefix / "bin" / program, *args, cwd=self.cwd, env=self.env)

    def install(self, wheel):
        options = ("--no-index", "--no-deps", "--no-compile", "--ignore-installed")
        self.run("python", "-m", "pip", "install", *options, wheel)

    def uninstall(self, name):
        self.run("python", "-m", "pip", "uninstall", "--yes", name)

    @contextlib.contextmanager
    def user_code(self, place, kind):
        """Add user code, and afterwards remove what would affect other tests."""
        theirs, pth = self.folder / place, self.site / "theirs.pth"
        if place == "site-packages":
            self.install(user_wheel(theirs, kind))
        else:
            write_user_code(self.cwd if place == "cwd" else theirs, kind)
        if place == "PYTHONPATH":
            self.env["PYTHONPATH"] = str(theirs)
        elif place == "pth":
            pth.write_text(str(theirs))
        try:
            yield
        finally:
            if place == "pth":
                pth.unlink()
            elif place == "site-packages":
                self.uninstall("theirs")

    def files(self):
        paths = (path for path in self.site.rglob("*") if "__pycache__" not in path.parts)
        return {path: path.read_bytes() for path in paths if path.is_file()}


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    return copy_source(tmp_path_factory.mktemp("source"))


@pytest.fixture(scope="module")
def editable(source):
    return build("editable", source)


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    """Return a function that gives the virtual environment in which a wheel is installed."""

    @functools.cache
    def prefix(wheel):
        environment = Environment(tmp_path_factory.mktemp("installed"))
        environment.install(wheel)
        return environment.prefix

    return prefix


@pytest.fixture
def environment(installed, wheel, tmp_path):
    return Environment(tmp_path, installed(wheel))


def test_wheel_has_every_file_and_only_hvlab_at_the_top_level(wheel):
    files = contents(wheel)

    assert {name for name in files if ".dist-info/" not in name} == {
        PTH_FILE,
        "zzz-hvlab.start",
        "_hvlab_finder.py",
    } | {
        str(name) if name.parts[0] == "hvlab" else f"hvlab/_packages/{name}"
        for name, _ in package_files()
    }
    assert files[PTH_FILE] == b"import _hvlab_finder; _hvlab_finder.install()\n"
    assert files["zzz-hvlab.start"] == b"_hvlab_finder:install\n"


def test_sdist_builds_the_same_wheel(source, wheel, tmp_path):
    with tarfile.open(build("sdist", source)) as archive:
        run("tar", "--extract", "--strip-components=1", "--file", archive.name, cwd=tmp_path)

    assert contents(build("wheel", tmp_path)) == contents(wheel)


def test_mypy_finds_every_module():
    from mypy.main import process_options

    settings = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["mypy"]
    sources, _ = process_options(["--config-file", str(ROOT / "pyproject.toml")])

    assert settings["strict"]
    assert {Path(source.path).resolve() for source in sources} >= {
        path for _, path in package_files() if path.suffix == ".py"
    }


def test_modules_run_and_import_without_user_packages(environment):
    for module in (
        "agent",
        "coordinator",
        "san",
        "cli",
        "lab",
        "lab.net.relay.io.command",
        "lab.containers",
    ):
        assert "usage" in environment.run("python", "-m", module, "--help").lower()
    script = "from agent.policies import Policy; import agent; print(agent.__file__)"
    assert environment.run("python", "-c", script).startswith(str(environment.site / "hvlab"))


def test_plain_folders_of_the_user_are_imported_as_without_hvlab(environment):
    modules = [*(f"{name}.mytool" for name in GENERIC_NAMES), "cli.errors", "cli.io.mytool"]
    for module in (*modules, "san.__main__"):
        path = environment.cwd / f"{module.replace('.', '/')}.py"
        path.parent.mkdir(exist_ok=True)
        path.write_text(USER_MODULE)

    environment.run("python", "-c", f"import agent.policies, {', '.join(modules)}")
    environment.run("python", "-m", "san")

    assert "usage" in environment.run("python", "-m", "cli", "--help").lower()
    assert environment.import_log.read_text().split() == [*modules, "__main__"]


def test_data_folders_do_not_hide_our_modules(environment):
    for name in (*GENERIC_NAMES, "agent/policies", "lab/topologies"):
        (environment.cwd / name).mkdir()
    script = f"{POLICY}\nfrom lab.topology.topology import builtin; print(builtin('demo').name)"

    assert "usage" in environment.run("python", "-m", "agent", "--help").lower()
    assert environment.run("python", "-c", script).strip() == "demo"


def test_wheel_and_checkout_agree_on_the_container_image(environment):
    script = "from lab.containers import image; print(image.source_hash())"

    assert environment.run("python", "-c", script) == run(sys.executable, "-c", script, cwd=ROOT)


@pytest.mark.parametrize("first", ["hvlab", "theirs"])
def test_install_and_uninstall_leave_the_other_project_intact(first, wheel, tmp_path):
    environment = Environment(tmp_path)
    wheels = {"hvlab": wheel, "theirs": user_wheel(tmp_path / "theirs", "package")}
    environment.install(wheels.pop(first))
    before = environment.files()
    ((second, second_wheel),) = wheels.items()

    environment.install(second_wheel)
    assert environment.files().items() > before.items()
    environment.uninstall(second)
    assert environment.files() == before


CLASHES = [
    ("wheel", "PYTHONPATH", "module"),
    ("wheel", "PYTHONPATH", "package"),
    ("wheel", "cwd", "module"),
    ("wheel", "site-packages", "module"),
    ("wheel", "cwd", "package"),
    ("wheel", "site-packages", "package"),
    ("wheel", "pth", "package"),
    ("editable", "PYTHONPATH", "package"),
]


COMBINED_CLASHES = [
    ("wheel", "PYTHONPATH+cwd+site-packages+pth", "module"),
    ("wheel", "PYTHONPATH+cwd+site-packages+pth", "package"),
    ("wheel", "cwd+site-packages+pth", "package"),
    ("editable", "PYTHONPATH", "package"),
]
"""An import from any of the places is noticed, so one lab can check several."""


@pytest.fixture
def clashing(request, installed, tmp_path):
    """An environment with hvlab and with user code under all of our generic names."""
    install, places, kind = request.param
    environment = Environment(tmp_path, installed(request.getfixturevalue(install)))
    with contextlib.ExitStack() as stack:
        for place in places.split("+"):
            stack.enter_context(environment.user_code(place, kind))
        yield environment


@pytest.mark.parametrize("clashing", COMBINED_CLASHES, indirect=True, ids="-".join)
def test_command_and_its_children_ignore_user_packages(clashing):
    (clashing.cwd / "policy.py").write_text(POLICY)
    (clashing.cwd / "lab.yaml").write_text(TOPOLOGY)

    def hvlab(*args):
        return clashing.run("hvlab", *args)

    try:
        hvlab("up", "lab.yaml", "--relay")
        hvlab("vm", "create", "vm1", "--node", "node1", "--memory", "16MiB")
        moved = hvlab("migrate", "vm1", "--to", "node3", "--policy", "user.at-once", "--json")
        clashing.run("python", "-m", "hvlab", "fault", "kill", "node2")
        hvlab("fault", "restart", "node2")
    finally:
        hvlab("down", "--all", "--yes")

    assert json.loads(moved)["outcome"] == "completed"
    assert clashing.import_log.read_text() == ""


@pytest.mark.parametrize("clashing", CLASHES, indirect=True, ids="-".join)
def test_pytest_run_gets_a_lab_and_the_user_packages(clashing):
    (clashing.cwd / "test_theirs.py").write_text(USER_TEST)

    output = clashing.run("python", "-m", "pytest", "-p", "no:cacheprovider")

    assert "1 passed" in output
    assert "PytestAssertRewriteWarning" not in output
    # Each was imported once, by the user's test, and by none of our processes.
    assert clashing.import_log.read_text().split() == GENERIC_NAMES


HELPERS = """
import sys
from pathlib import Path
from hvlab._packaging.paths import ROOT
sys.path.insert(0, str(ROOT))
from lab.deploy.guard import guarded
from lab.process.home import Home
with guarded(Home(Path("home"))):
    print("guarded")
"""


def test_helper_processes_ignore_user_packages(environment):
    """The reaper of `hvlab chaos`."""
    with environment.user_code("PYTHONPATH", "package"), environment.user_code("cwd", "module"):
        assert environment.run("python", "-c", HELPERS).strip() == "guarded"

    assert environment.import_log.read_text() == ""
