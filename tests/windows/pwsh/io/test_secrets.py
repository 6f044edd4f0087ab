"""A secret argument stays out of the call log, the gaps and the errors."""

import pytest

from tests.cli.fake_api import FakeApi, serving
from tests.support.pwsh import PowerShell, needs_pwsh
from tests.support.windows.pwsh_gaps import describe_lab

pytestmark = needs_pwsh

SECRET = "hunter2"


@pytest.fixture(scope="module")
def journal(tmp_path_factory):
    return tmp_path_factory.mktemp("secrets")


@pytest.fixture(scope="module")
def ps(journal):
    with serving(FakeApi()) as api:
        describe_lab(api, strict=False)
        with PowerShell(api.url, default_node="node1", drives=journal, journal=journal) as session:
            yield session


def run_and_read_log(ps, journal, code):
    log = journal / "calls.jsonl"
    log.write_text("")
    return ps.run(code), log.read_text()


@pytest.mark.parametrize(
    "arguments",
    [
        f"-KeyProtector {SECRET}",
        f"-KeyProtector:{SECRET}",
        f"-Pass {SECRET}",
        f"-NewLocalKeyProtector -Password {SECRET}",
        f"-KeyProtector a, {SECRET}",
        "@splat",
        f"-Settings @{{ Token = '{SECRET}' }}",
    ],
)
def test_refused_cmdlet_logs_its_arguments_but_no_secret(ps, journal, arguments):
    code = f"$splat = @{{ KeyProtector = '{SECRET}' }}; Set-VMKeyProtector web {arguments}"

    result, log = run_and_read_log(ps, journal, code)

    assert result.errors[0]["code"] == "not-supported"
    assert '"web"' in log
    assert SECRET not in log
    assert SECRET not in str(result)


def test_error_and_gap_that_quote_a_secret_are_masked(ps, journal):
    """The refusal quotes the cmdlet's name, which here is the secret too."""
    result, log = run_and_read_log(
        ps, journal, "Set-VMKeyProtector web -Password Set-VMKeyProtector"
    )

    assert "Test *** on Windows" in result.errors[0]["message"]
    assert "Test *** on Windows" in result.gaps[0]["message"]
    assert "Test *** on Windows" in log
