"""Completes the package around the module that UniFFI has generated: generate.py PACKAGE_DIRECTORY.

Each class and function gets a typed wrapper that blocks, in `holdfast`, and one for asyncio, in `holdfast.aio`.
"""

import ast
import re
import sys
from pathlib import Path
from textwrap import indent

Function = ast.FunctionDef | ast.AsyncFunctionDef

INTERFACES = ["Attester", "CodeDisplay", "Confirmation", "DeviceKeys", "HoldfastError", "Store", "UserStore"]
# The classes of released versions, which only block.
RELEASED = {"Wallet", "Setup", "Entry", "PartialExport", "Confirmation"}
# The wallet is locked while these call their display.
LOCKING = {"renew_code", "set_passphrase"}
# Classes to iterate over, with their items.
STREAMS = {"Watch": "Event", "KeyValueWatch": "KeyValueEvent", "Updates": "Update"}
PATHS = {"directory", "path"}
# Asynchronous calls that a child of `fork` repeats to get their object. It also repeats the offline calls.
OPENING = {"load", "load_for", "load_key_value", "open_existing", "open_key_value", "open_profile", "outside"}
# Classes whose offline constructors begin something new.
UNREPEATABLE = {"Joining", "Wallet"}
# Functions that only the package itself calls.
INTERNAL = {"current_caller", "forward_warnings", "replace_caller", "spawn_job", "stop_runtime"}
HEADER = f"""
from __future__ import annotations

import os
import typing

from . import _callbacks, _calls, _native, _objects
from ._interfaces import {", ".join(INTERFACES)}

_T = typing.TypeVar("_T")
"""
# Methods of a wallet that return the result of their function, with their documentation.
TRANSACTIONS = {
    "transact": "Commits the writes of `body` or none, and returns its result. It runs again after a conflict.",
    "update": "Like `transact`, and resolves an unknown outcome itself, until the deadline.",
}
TRANSACT = """def {name}(self, body: typing.Callable[[Transaction], _T]) -> _T:
    {doc!r}
    return _objects.transact(self, {name!r}, Transaction, body)
"""
TRANSACT_ASYNC = """@typing.overload
async def {name}(self, body: typing.Callable[[Transaction], typing.Awaitable[_T]]) -> _T: ...
@typing.overload
async def {name}(self, body: typing.Callable[[Transaction], _T]) -> _T: ...
async def {name}(self, body: typing.Callable[[Transaction], typing.Any]) -> typing.Any:
    {doc!r}
    return await _objects.transact_async(self, {name!r}, Transaction, body)
"""


def functions(body: list[ast.stmt]) -> dict[str, Function]:
    return {node.name: node for node in body if isinstance(node, Function)}


def type_of(annotation: ast.expr | None) -> str:
    """UniFFI adds `object` to the type of an argument with a default."""
    text = ast.unparse(annotation).strip("'") if annotation else "None"
    return re.sub(r"^typing\.Union\[object, (.*)\]$", r"\1", text)


def doc(node: ast.ClassDef | Function) -> str:
    text = (ast.get_docstring(node) or "").strip()
    return indent(f'"""{text}"""\n', "    ") if text else ""


def stub(node: ast.ClassDef) -> str:
    """The types of a record or an enum."""
    if node.bases:
        variants = (ast.unparse(each) for each in node.body if isinstance(each, ast.Assign))
        return f"class {node.name}(enum.Enum):\n" + "".join(f"    {variant}\n" for variant in variants)
    arguments = functions(node.body)["__init__"].args
    fields = [f"{field.arg}: {type_of(field.annotation)}" for field in arguments.kwonlyargs]
    parameters = [field + " = ..." * bool(default) for field, default in zip(fields, arguments.kw_defaults, strict=True)]
    lines = [*fields, f"def __init__(self, *, {', '.join(parameters)}) -> None: ..."]
    return f"class {node.name}:\n" + "".join(f"    {line}\n" for line in lines)


def parameters(function: Function) -> list[str]:
    """Optional values at the end default to `None`."""
    arguments, listed, is_trailing = function.args, [], True
    defaults = dict(zip(reversed(arguments.args), reversed(arguments.defaults), strict=False))
    for argument in reversed(arguments.args):
        kind = type_of(argument.annotation)
        kind += " | os.PathLike[str]" * (argument.arg in PATHS)
        text = f"{argument.arg}: {kind}" if argument.annotation else argument.arg
        if argument in defaults:
            text += " = " + ast.unparse(defaults[argument]).replace("_DEFAULT", "_native._DEFAULT")
        elif is_trailing := is_trailing and kind.startswith("typing.Optional"):
            text += " = None"
        listed.append(text)
    return listed[::-1]


def invocation(function: Function, owner: str, is_aio: bool) -> str:
    """The expression that describes a call, with the program's callbacks in their adapters."""
    if function.name == "open_key_value":
        return "_objects.opening_of(path, deadlines)"
    prompt = "_callbacks.Prompt(_call, {0}, self)" if function.name in LOCKING else "_callbacks.Prompt(_call, {0})"
    service = f"_callbacks.Service({{0}}, is_aio={is_aio})"
    forms = dict.fromkeys(["CodeDisplay", "Confirmation"], prompt)
    forms |= dict.fromkeys(["DeviceKeys", "Store", "UserStore"], service)
    forms["typing.Optional[Attester]"] = "None if {0} is None else " + service

    arguments = ""
    for argument in filter(lambda argument: argument.annotation, function.args.args):
        form = "os.fspath({0})" if argument.arg in PATHS else forms.get(type_of(argument.annotation), "{0}")
        arguments += form.format(argument.arg) + ", "
    if function.name == "__init__":
        return f"_objects.Invocation(_native, {owner!r}, ({arguments}))"
    receiver = f"_native.{owner}" if function.decorator_list else "self" if owner else "_native"
    return f"_objects.Invocation({receiver}, {function.name!r}, ({arguments}))"


def wrapper(function: Function, owner: str, objects: set[str], is_aio: bool) -> str:
    """A function that passes its arguments to the library, and waits in the way of its module."""
    name, result = function.name, type_of(function.returns)
    if owner == "SharedWallet" and name in TRANSACTIONS:
        return (TRANSACT_ASYNC if is_aio else TRANSACT).format(name=name, doc=TRANSACTIONS[name])
    is_constructor, is_async = bool(function.decorator_list), isinstance(function, ast.AsyncFunctionDef)

    if not is_aio:
        lines = ["_call = _calls.Blocking()"]
        call = f"_objects.{'run_released' if owner == 'Wallet' else 'run'}(_call, _invocation)"
    elif is_async:
        lines, call = ["_call = _calls.Async()"], "await _objects.run_async(_call, _invocation)"
    else:
        lines, call = [], "_objects.run_offline(_invocation)"
    if name == "put_edited":
        lines.insert(0, "_objects.check_edited_copy(edited, read)")
    lines.append(f"_invocation = {invocation(function, owner, is_aio)}")

    is_opening = name in OPENING or (owner, name) == ("Users", "open")
    is_repeatable = result not in UNREPEATABLE and (is_opening or not is_async)
    creation = "_invocation" if is_repeatable else "None"
    if name == "__init__":
        lines.append(f"self._adopt({call}, {creation})")
    elif result in objects:
        lines.append(f"return {'cls' if is_constructor else result}._of({call}, {creation})")
    else:
        lines.append(call if result == "None" else f"return typing.cast({result!r}, {call})")

    head = "@classmethod\n" * is_constructor + "async " * (is_async and is_aio)
    body = "".join(f"    {line}\n" for line in lines)
    return f"{head}def {name}({', '.join(parameters(function))}) -> {result}:\n{doc(function)}{body}"


def wrapper_class(node: ast.ClassDef, objects: set[str], is_aio: bool) -> str:
    methods = functions(node.body)
    base = "Async" if is_aio else "Blocking"
    if node.name in STREAMS:
        base += f"Events[{STREAMS[node.name]}]"
    elif "close" in methods:
        base += "Closing"
    else:
        base = "ReleasedWallet" if node.name == "Wallet" else "Object"
    # The base classes have these.
    methods = {name: each for name, each in methods.items() if name not in {"close", "next"}}
    public = [each for name, each in methods.items() if name[0] != "_" or name == "__init__" and not each.args.vararg]
    body = "\n".join(indent(wrapper(each, node.name, objects, is_aio), "    ") for each in public)
    return f"class {node.name}(_objects.{base}):\n{doc(node)}\n{body}"


def main(package: Path) -> None:
    tree = ast.parse((package / "_native.py").read_text()).body
    classes = [node for node in tree if isinstance(node, ast.ClassDef) and node.name[0] != "_"]
    data = [node for node in classes if node.decorator_list or "enum.Enum" in map(ast.unparse, node.bases)]
    objects = [node for node in classes if "_uniffi_make_instance" in functions(node.body)]
    objects = [node for node in objects if node.name != "Interruption"]
    free = [each for name, each in functions(tree).items() if not name.startswith(("_", "uniffi_"))]
    free = [each for each in free if each.name not in INTERNAL]
    names = {node.name for node in objects}

    with (package / "_native.pyi").open("a") as file:
        file.write("".join("\n" + stub(node) for node in data))
    (package / "aio.py").write_text('"""The classes of `holdfast`, for asyncio."""\n')
    for module, is_aio in [("__init__.py", False), ("aio.py", True)]:
        hidden = RELEASED if is_aio else set()
        imported = ["InternalError", *(node.name for node in data if node.name not in hidden)]
        exported = {*INTERFACES, *imported, *names, *(each.name for each in free)} - hidden
        parts = [HEADER + f"from ._native import {', '.join(imported)}\n", f"__all__ = {sorted(exported)}\n"]
        parts += [wrapper_class(node, names, is_aio) for node in objects if node.name not in hidden]
        parts += [wrapper(each, "", names, is_aio) for each in free]
        with (package / module).open("a") as file:
            file.write("\n\n".join(parts) + ("" if is_aio else "\n\nWalletProtocol = Wallet\n"))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
