"""Prints a Rust program that uses the whole public API of a release, and so compiles only while that API holds.

In a checkout of the release:

    RUSTC_BOOTSTRAP=1 RUSTDOCFLAGS='-Zunstable-options --output-format=json' cargo doc -p holdfast-client --all-features
    python3 xtask/freeze_api/main.py target/doc/{holdfast_*,tls}.json |
        python3 xtask/freeze_api/additions.py client/tests/released/*.rs >target/COMMIT.rs

Then move the result to client/tests/released/, and include it in client/tests/released.rs.

The program imports every path, calls every function, takes apart every struct and enum, implements every trait, and
demands the traits of every type. Items with a type that it cannot name are listed on standard error.
"""

import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from crates import Crate, Json, unwrap
from syntax import Printer, UnnameableError, angled

# These are unstable, or follow from private fields and are no promise.
UNCHECKED_TRAITS = ["Freeze", "RefUnwindSafe", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin", "UnwindSafe"]


def scope(printer: Printer, generics: list[Json], parameters: str, body: str) -> str:
    """Returns a function that is only compiled."""
    declared, rules = printer.generics(*generics)
    return f"const _: () = {{ async fn f{declared}({parameters}){rules} {{ {body} }} }};"


def parameter_names(generics: Json) -> list[str]:
    return [parameter["name"] for parameter in generics["params"] if not parameter["name"].startswith("impl ")]


def call(printer: Printer, path: str, function: Json, outer: list[Json]) -> str:
    inputs, output = function["sig"]["inputs"], function["sig"]["output"]
    parameters = ", ".join(f"a{n}: {printer.type(part)}" for n, (_, part) in enumerate(inputs))
    types = angled([name for name in parameter_names(function["generics"]) if not name.startswith("'")])
    result = f"{path}{'::' if types else ''}{types}({', '.join(f'a{n}' for n in range(len(inputs)))})"
    if function["header"]["is_async"]:
        # Whether a generic future is `Send` depends on the caller's types.
        is_generic = any(generics["params"] for generics in [*outer, function["generics"]])
        result = f"{result}.await" if is_generic else f"sendable({result}).await"
    returned = replace(printer, infers=True).type(output) if output else "()"
    return scope(printer, [*outer, function["generics"]], parameters, f"let _: {returned} = {result};")


def match_arm(printer: Printer, path: str, item: Json) -> str:
    """Names each field of a struct or variant with its type. The pattern has `..` only where a program needs it."""
    kind, shape = unwrap(unwrap(item["inner"])[1]["kind"])
    ids = shape if kind == "tuple" else shape["fields"] if shape else []
    has_private = None in ids or (isinstance(shape, dict) and shape["has_stripped_fields"])
    fields = [printer.crate.item(field) for field in ids if field is not None]
    pattern = [f"{'r#type' if field['name'] == 'type' else field['name']}: a{n}" for n, field in enumerate(fields)]
    if has_private or "non_exhaustive" in item["attrs"]:
        pattern.append("..")
    types = [f"let _: &{printer.type(field['inner']['struct_field'])} = a{n};" for n, field in enumerate(fields)]
    return f"\n    {path} {{ {', '.join(pattern)} }} => {{ {' '.join(types)} }}"


def take_apart(printer: Printer, path: str, item: Json) -> str:
    kind, inner = unwrap(item["inner"])
    printer = replace(printer, this=path + angled(parameter_names(inner["generics"])))
    if kind == "struct":
        arms = [match_arm(printer, path, item)]
    else:
        variants = map(printer.crate.item, inner["variants"])
        arms = [match_arm(printer, f"{path}::{variant['name']}", variant) for variant in variants]
        if inner["has_stripped_variants"] or "non_exhaustive" in item["attrs"]:
            arms.append("\n    _ => {}")
    return scope(printer, [inner["generics"]], f"value: &{printer.this}", f"match value {{{''.join(arms)}\n}}")


def implement(printer: Printer, path: str, trait: Json) -> str:
    """Implements only the required items, so that a new one is a break."""
    members = []
    for item in map(printer.crate.item, trait["items"]):
        kind, inner = unwrap(item["inner"])
        if kind == "assoc_const":
            members.append(f"const {item['name']}: {printer.type(inner['type'])} = panic!();")
        elif kind != "function":
            raise UnnameableError(item["name"])
        elif not inner["has_body"]:
            declared, rules = printer.generics(inner["generics"])
            inputs = ", ".join(f"{name}: {printer.type(part)}" for name, part in inner["sig"]["inputs"])
            output = printer.type(inner["sig"]["output"]) if inner["sig"]["output"] else "()"
            body = "async { panic!() }" if output.startswith("impl ") else "panic!()"
            members.append(f"fn {item['name']}{declared}({inputs}) -> {output}{rules} {{ {body} }}")
    names, supertraits = parameter_names(trait["generics"]), printer.bounds(trait["bounds"])
    header = f"struct Own<O>(O); impl{angled([*names, 'O'])} {path}{angled(names)} for Own<O> where Self: {supertraits}"
    return "\n    ".join([f"const _: () = {{ {header} {{", *members]) + "\n} };"


def use_impls(printer: Printer, path: str, ids: list[int]) -> Iterator[str]:
    traits: dict[str, list[str]] = {}
    for block in (printer.crate.item(item_id)["inner"]["impl"] for item_id in ids):
        if block["blanket_impl"] or block["is_negative"]:
            continue
        try:
            within = replace(printer, this=printer.type(block["for"]))
            if not block["trait"]:
                for item in map(printer.crate.item, block["items"]):
                    yield from use(within, f"<{within.this}>::{item['name']}", item, [block["generics"]])
            elif block["trait"]["path"] in UNCHECKED_TRAITS:
                continue
            elif block["generics"]["params"]:
                yield demand(within, within.path(block["trait"]), block["generics"])
            else:
                traits.setdefault(within.this, []).append(within.path(block["trait"]))
        except UnnameableError as error:
            print(f"a trait of {path} is not checked: {error}", file=sys.stderr)
    for this, bounds in traits.items():
        yield demand(replace(printer, this=this), " + ".join(bounds), {"params": [], "where_predicates": []})


def demand(printer: Printer, bounds: str, generics: Json) -> str:
    declared, rules = printer.generics(generics)
    function = f"fn f{declared}(value: {printer.this}) -> impl {bounds}{rules} {{ value }}"
    return f"const _: () = {{ {name_lifetimes(function)} }};"


def name_lifetimes(code: str) -> str:
    """A bound cannot leave out a lifetime, as the header of an impl can."""
    return code.replace("'_", "'static").replace("&", "&'static ").replace("&'static '", "&'")


def use(printer: Printer, path: str, item: Json, outer: list[Json]) -> Iterator[str]:
    kind, inner = unwrap(item["inner"])
    try:
        match kind:
            case "function":
                yield call(printer, path, inner, outer)
            case "constant" | "assoc_const":
                yield scope(printer, outer, "", f"let _: {printer.type(inner['type'])} = {path};")
            case "type_alias":
                alias = path + angled(parameter_names(inner["generics"]))
                body = f"let _: &{printer.type(inner['type'])} = value;"
                yield scope(printer, [inner["generics"]], f"value: &{alias}", body)
            case "struct" | "enum":
                yield from use_impls(printer, path, inner["impls"])
                yield take_apart(printer, path, item)
            case "trait":
                yield implement(printer, path, inner)
    except UnnameableError as error:
        print(f"{path} is not checked: {error}", file=sys.stderr)


def main() -> None:
    crates = [Crate(Path(file)) for file in sys.argv[1:]]
    public: dict[str, str] = {}
    for crate in crates:
        for path, item_id in crate.exports:
            if crate.item(item_id):
                public.setdefault(crate.origin(item_id), path)

    print("// @generated by xtask/freeze_api. Never edit it: it stands for the programs of a release.")
    print("fn sendable<T: Send>(future: T) -> T { future }")
    for crate in crates:
        for path, item_id in sorted(crate.exports):
            print(f"use {path} as _;")
            if public.get(crate.origin(item_id)) == path:
                for code in use(Printer(crate, public), path, crate.item(item_id), []):
                    print(code)
        for module, source in crate.globs:
            for path, _ in (export for other in crates for export in other.exports):
                if path.startswith(f"{source}::"):
                    print(f"use {module}{path.removeprefix(source)} as _;")


if __name__ == "__main__":
    main()
