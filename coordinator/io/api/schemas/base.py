"""What the shapes of answers have in common."""

from pydantic import BaseModel, ConfigDict


class Answered(BaseModel):
    """A JSON object of the API. What checks and describes it is built once somebody wants that: a
    coordinator is there sooner.
    """

    model_config = ConfigDict(defer_build=True)
