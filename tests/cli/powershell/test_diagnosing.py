"""The cmdlets that write files: a validation's report, and the log of each node."""

import re
from pathlib import Path

import pytest

from cli.errors import EXIT_FAILED, EXIT_OK
from tests.cli.commands.test_groups import resource
from tests.cli.commands.test_validate import PAGE, ROW, TEST
from tests.cli.fake_api import FakeApi, error
from tests.cli.powershell.scripting import ps

EVENT = {
    **{"at": 1767225600.25, "id": 1069, "level": "error", "node": "node1", "group": "sql01"},
    **{"text": "It failed.", "term": 2, "index": 17},
}


@pytest.fixture
def lab(cluster: FakeApi, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeApi:
    """A cluster that can be validated; files go into a folder of their own."""
    monkeypatch.chdir(tmp_path)
    cluster.say("POST /validations", (202, {"validation": 3}))
    cluster.say("GET /validations/3", (200, ROW))
    cluster.say("GET /validations/3/report", (200, PAGE))
    cluster.say("GET /validation-tests", (200, [TEST]))
    other = {**EVENT, "node": "node2", "index": 18}
    cluster.say("GET /log", (200, [EVENT, other]), (200, []))
    return cluster


def test_the_line_of_the_guide_validates_and_answers_with_the_report(lab: FakeApi) -> None:
    said = ps(lab, "Test-Cluster -Node server1,server2")

    assert said.code == EXIT_OK, said.err
    (body,) = lab.bodies("POST /validations")
    assert body["nodes"] == ["server1", "server2"]
    file = Path(f"{ROW['report']}.htm")
    assert file.read_text() == PAGE["html"]
    names, _, row = (line.split() for line in said.out.splitlines() if line)
    assert names == ["Mode", "LastWriteTime", "Length", "Name"]
    assert row[-1] == "12.00.00.htm"
    assert "WARNING: Network - Validate IP Configuration: The test reported some warnings." in (
        said.err
    )
    assert "Test Result:\nClusterConditionallyApproved\n" in said.err


def test_tests_are_chosen_and_listed_by_their_names(lab: FakeApi) -> None:
    ps(lab, "Get-ClusterNode node1 | Test-Cluster -Include Network,Inventory -ReportName first")
    listed = ps(lab, "Test-Cluster -List")

    (body,) = lab.bodies("POST /validations")
    assert body == {
        **{"nodes": ["node1"], "include": ["Network", "Inventory"], "ignore": []},
        "report": "first",
    }
    assert listed.out.split()[:3] == ["Category", "DisplayName", "Description"]


def test_a_validation_that_is_refused_is_an_error_record(lab: FakeApi) -> None:
    lab.say("POST /validations", (409, error("validation-runs", "Validation 2 is running.")))

    said = ps(lab, "Test-Cluster")

    assert (said.code, "Validation 2 is running." in said.err) == (EXIT_FAILED, True)


def test_each_node_has_a_log_in_the_shape_of_the_field(lab: FakeApi, tmp_path: Path) -> None:
    said = ps(lab, f"Get-ClusterLog -Destination {tmp_path}")

    assert said.code == EXIT_OK, said.err
    assert (tmp_path / "node1_cluster.log").read_text() == (
        "00000002.00000011::2026/01/01-00:00:00.250 ERR   [RCM] 1069: It failed.\n"
    )
    assert "node2_cluster.log" in said.out


def test_only_the_last_minutes_and_only_nodes_that_there_are(lab: FakeApi, tmp_path: Path) -> None:
    ps(lab, "Get-ClusterLog node1 -TimeSpan 5")
    unknown = ps(lab, "Get-ClusterLog node9")

    assert (tmp_path / "node1_cluster.log").read_text() == ""
    assert not (tmp_path / "node2_cluster.log").exists()
    assert (unknown.code, "no node 'node9'" in unknown.err) == (EXIT_FAILED, True)


def test_the_dependency_report_has_each_resource_above_what_it_needs(lab: FakeApi) -> None:
    disk = resource("Disk", type="Physical Disk", state="Failed")
    other = resource("Other", group="web01")
    lab.say("GET /resources", (200, [disk, resource("<VM>", depends_on=["Disk"]), other]))

    said = ps(lab, "Get-ClusterResourceDependencyReport -Group sql01")

    assert said.code == EXIT_OK, said.err
    words = re.sub(r"<[^>]+>|\s+", " ", Path("Dependency Report.htm").read_text()).split()
    assert words[words.index("sql01") :] == [
        *("sql01", "&lt;VM&gt;", "Virtual", "Machine,", "Online"),
        *("Disk", "Physical", "Disk,", "Failed"),
    ]
