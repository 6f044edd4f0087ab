"""A full disk is not an internal error."""

from pathlib import Path

import typer

from cli.errors import EXIT_FAILED
from cli.io.runner import LiveRunner, invoke


def test_full_disk_is_reported_with_its_remedy(capsys):
    app = typer.Typer()

    @app.command()
    def write():
        Path("/dev/full").write_text("x")

    assert invoke(lambda _word: app, ["write"], LiveRunner()) == EXIT_FAILED
    message = capsys.readouterr().err
    assert "HVLAB_HOME" in message
    assert "internal error" not in message
