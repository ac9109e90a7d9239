"""Prints rustdoc's types, bounds and generics as Rust."""

from dataclasses import dataclass, field

from crates import Crate, Json, unwrap

# The client's libraries export most items at their root. These are elsewhere.
EXPORTS = {
    "futures_core::future::BoxFuture": "futures::future::BoxFuture",
    "futures_core::stream::BoxStream": "futures::stream::BoxStream",
    "getrandom::sys_rng::SysRng": "rand::rngs::SysRng",
    "prost::encoding::DecodeContext": "prost::encoding::DecodeContext",
    "prost::encoding::wire_type::WireType": "prost::encoding::WireType",
    "rand_core::unwrap_err::UnwrapErr": "rand::rand_core::UnwrapErr",
    "tonic::body::Body": "tonic::body::Body",
    "tonic::client::service::GrpcService": "tonic::client::GrpcService",
    "tonic::metadata::map::MetadataMap": "tonic::metadata::MetadataMap",
    "tonic::transport::channel::Channel": "tonic::transport::Channel",
}
ROOTS = {"futures_core": "futures", "rand_core": "rand", "serde_core": "serde", "tower_service": "tower"}
LIBRARIES = [
    "base64", "bytes", "ciborium", "http", "prost", "rustls", "rustls_pki_types", "serde_json", "tonic", "zeroize",
]
PRELUDE = ["Box", "Clone", "Copy", "Default", "Eq", "From", "Into", "Option", "Send", "String", "Sync", "Vec"]


class UnnameableError(Exception):
    """A program that depends only on the client's libraries cannot write this type."""


@dataclass
class Printer:
    crate: Crate
    # The public path of each item of our crates, by its origin.
    public: dict[str, str]
    this: str = "Self"
    # Whether `impl Trait` is printed as `_`, as a `let` needs it.
    infers: bool = field(default=False, kw_only=True)

    def name(self, item_id: int) -> str:
        origin = self.crate.origin(item_id)
        if known := self.public.get(origin) or EXPORTS.get(origin):
            return known
        library, *rest = origin.split("::")
        if library in ("alloc", "core", "std"):
            if rest[-1] in PRELUDE or rest == ["result", "Result"]:
                return rest[-1]
            return f"std::{rest[0]}::{rest[-1]}"
        if library in ROOTS or library in LIBRARIES:
            return f"{ROOTS.get(library, library)}::{rest[-1]}"
        raise UnnameableError(origin)

    def path(self, path: Json) -> str:
        name = self.name(path["id"])
        if not path["args"]:
            return name
        kind, inner = unwrap(path["args"])
        if kind == "parenthesized":
            return name + self.signature(inner["inputs"], inner["output"])
        arguments = [self.argument(argument) for argument in inner["args"]]
        for constraint in inner["constraints"]:
            kind, binding = unwrap(constraint["binding"])
            rule = f" = {self.argument(binding)}" if kind == "equality" else f": {self.bounds(binding)}"
            arguments.append(constraint["name"] + rule)
        return name + angled(arguments)

    def argument(self, argument: Json) -> str:
        kind, inner = unwrap(argument)
        if kind == "type":
            return self.type(inner)
        return str(inner["expr"] if kind == "const" else inner)

    def signature(self, inputs: list[Json], output: Json | None) -> str:
        return f"({', '.join(map(self.type, inputs))})" + (f" -> {self.type(output)}" if output else "")

    def type(self, value: Json) -> str:
        kind, inner = unwrap(value)
        match kind:
            case "resolved_path":
                return self.path(inner)
            case "generic" | "primitive":
                return self.this if inner == "Self" else str(inner)
            case "tuple":
                return f"({''.join(self.type(part) + ',' for part in inner)})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                lifetime = f"{inner['lifetime']} " if inner["lifetime"] else ""
                target = self.type(inner["type"])
                return f"&{lifetime}{'mut ' * inner['is_mutable']}{f'({target})' if '+' in target else target}"
            case "impl_trait":
                return "_" if self.infers else f"impl {self.bounds(inner)}"
            case "dyn_trait":
                parts = [self.trait(bound) for bound in inner["traits"]] + [inner["lifetime"]]
                return "dyn " + " + ".join(filter(None, parts))
            case "function_pointer":
                return "fn" + self.signature([part for _, part in inner["sig"]["inputs"]], inner["sig"]["output"])
            case "qualified_path":
                return f"{self.type(inner['self_type'])}::{inner['name']}"
        raise NotImplementedError(kind)

    def trait(self, bound: Json) -> str:
        lifetimes = angled([parameter["name"] for parameter in bound["generic_params"]])
        relaxed = "?" if bound.get("modifier") == "maybe" else ""
        return (f"for{lifetimes} " if lifetimes else "") + relaxed + self.path(bound["trait"])

    def bounds(self, bounds: list[Json]) -> str:
        parts = []
        for kind, inner in map(unwrap, bounds):
            if kind != "use":
                parts.append(self.trait(inner) if kind == "trait_bound" else inner)
        return " + ".join(parts)

    def generics(self, *scopes: Json) -> tuple[str, str]:
        """Returns the parameters and the where clause of nested scopes, such as an impl and its method."""
        lifetimes, others, rules = [], [], []
        for scope in scopes:
            for parameter in scope["params"]:
                name = parameter["name"]
                kind, inner = unwrap(parameter["kind"])
                if kind == "lifetime":
                    lifetimes.append(name)
                elif kind == "const":
                    others.append(f"const {name}: {self.type(inner['type'])}")
                elif not inner["is_synthetic"]:
                    others.append(f"{name}: {self.bounds(inner['bounds'])}")
            for predicate in scope["where_predicates"]:
                rule = predicate["bound_predicate"]
                rules.append(f"{self.type(rule['type'])}: {self.bounds(rule['bounds'])}")
        return angled(lifetimes + others), f" where {', '.join(rules)}" if rules else ""


def angled(parts: list[str]) -> str:
    return f"<{', '.join(parts)}>" if parts else ""
