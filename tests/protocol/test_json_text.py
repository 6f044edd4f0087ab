import json

import pytest

from protocol.json_text import DEPTH_MAX, parse_json


@pytest.mark.parametrize(
    "text", ["[" * DEPTH_MAX + "]" * DEPTH_MAX, json.dumps(['\\"[{' * 99]), json.dumps([[]] * 99)]
)
def test_text_within_the_nesting_limit_is_parsed(text):
    assert parse_json(text) == parse_json("\ufeff" + text) == json.loads(text)


@pytest.mark.parametrize("opening", ["[", '{"a":'])
@pytest.mark.parametrize("depth", [DEPTH_MAX + 1, 200_000])
def test_text_beyond_the_nesting_limit_is_a_value_error(opening, depth):
    with pytest.raises(ValueError, match=f"limit is {DEPTH_MAX}"):
        parse_json(opening * depth)


def test_long_number_is_refused_without_advice_for_programmers():
    with pytest.raises(ValueError, match=r"5,000 digits, and the limit is 300$"):
        parse_json(f'{{"format": {"1" * 5000}}}')


def test_repeated_key_is_named():
    with pytest.raises(ValueError, match="'disks'"):
        parse_json('{"vm": {"name": "a", "disks": [1], "disks": []}}')
