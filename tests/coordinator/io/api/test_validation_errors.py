"""An invalid entry of a mapping is named, with the cause that applies to its own type."""

import json

import pytest
from pydantic import ValidationError

from coordinator.io.api.validation_errors import describe_error
from coordinator.membership.io.schemas import PropertiesBody
from coordinator.resources.io.schemas import SettingsBody


def message_for(model, body):
    with pytest.raises(ValidationError) as raised:
        model.model_validate_json(json.dumps(body))
    return describe_error(raised.value, model)


@pytest.mark.parametrize(
    ("name", "value", "cause"),
    [
        ("Description", "x" * 1025, "at most 1024 characters"),
        ("PreferredOwners", ["node1"] * 65, "at most 64 items"),
        ("PreferredOwners", ["node1", 2], "a valid string"),
        ("FailoverPeriod", 2**63, "less than"),
        ("FailoverPeriod", 1.5, "wrong type"),
    ],
    ids=["long text", "long list", "item", "large number", "fraction"],
)
def test_setting_of_a_group(name, value, cause):
    message = message_for(SettingsBody, {"settings": {name: value}})
    assert f"field 'settings.{name}'" in message
    assert cause in message


def test_property_of_the_cluster():
    message = message_for(PropertiesBody, {"SameSubnetDelay": 500, "Description": "x" * 1025})
    assert "'Description'" in message
    assert "at most 1024 characters" in message
