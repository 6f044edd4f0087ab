"""The base class of response models."""

from pydantic import BaseModel, ConfigDict


class Answered(BaseModel):
    """A JSON response object. Its schema is built on first use, to keep startup fast."""

    model_config = ConfigDict(defer_build=True)
