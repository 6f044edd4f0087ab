"""Makes mypy report `row.get("key")` if the TypedDict has no such key, as it does `row["key"]`.

Clients use `get` for the fields that an older coordinator lacks.
"""

from mypy.plugin import Plugin
from mypy.plugins.common import try_getting_str_literals
from mypy.plugins.default import typed_dict_get_callback
from mypy.types import TypedDictType


def _check_get(context):
    if isinstance(context.type, TypedDictType) and context.args and context.args[0]:
        for key in try_getting_str_literals(context.args[0][0], context.arg_types[0][0]) or ():
            if key not in context.type.items:
                context.api.msg.typeddict_key_not_found(context.type, key, context.context, False)
    return typed_dict_get_callback(context)


class CheckedGet(Plugin):
    def get_method_hook(self, fullname):
        return _check_get if fullname == "typing.Mapping.get" else None


def plugin(version):
    return CheckedGet
