import pytest

from hvlab.io.command_words import split_command


@pytest.mark.parametrize(
    "line",
    [
        "echo one | tr o x",
        "a|b",
        "a && b",
        "a; b",
        "a >out",
        "a <in",
        "echo $HOME",
        "echo ${HOME}",
        'echo "in $HOME"',
        "echo `id`",
        'echo "$(id)"',
    ],
)
def test_syntax_of_a_shell_is_refused(line):
    with pytest.raises(ValueError, match="'sh', '-c'"):
        split_command(line)


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("redis-cli keys *", ["redis-cli", "keys", "*"]),
        ("curl 'http://a/?x=1&y=$z'", ["curl", "http://a/?x=1&y=$z"]),
        ('psql -c "select 1 < 2; select $1"', ["psql", "-c", "select 1 < 2; select $1"]),
        (r"find . -exec true \;", ["find", ".", "-exec", "true", ";"]),
        ("""echo "it's" 'a|b'""", ["echo", "it's", "a|b"]),
        ("grep end$ file", ["grep", "end$", "file"]),
    ],
)
def test_quoted_and_plain_text_is_split(line, words):
    assert split_command(line) == words
