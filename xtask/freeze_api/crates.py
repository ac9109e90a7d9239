"""The public items of crates, read from rustdoc's JSON."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = dict[str, Any]


def unwrap(value: Json | str) -> tuple[str, Any]:
    """Returns the variant and the content of one of rustdoc's enums."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


class Crate:
    def __init__(self, file: Path) -> None:
        self.data: Json = json.loads(file.read_text())
        self.name = file.stem.removeprefix("holdfast_")
        # Modules that export all items of a module in another crate, and that module.
        self.globs: list[tuple[str, str]] = []
        exports = self.walk(self.item(self.data["root"]), self.name)
        # Each public path with the id of its item, the shortest first.
        self.exports = sorted(exports, key=lambda export: (export[0].count("::"), export[0]))

    def item(self, item_id: int) -> Json:
        """Returns an empty item if it is hidden or belongs to another crate."""
        return dict(self.data["index"].get(str(item_id), {}))

    def origin(self, item_id: int) -> str:
        """Returns the path at which an item is defined, which may be private."""
        return "::".join(self.data["paths"].get(str(item_id), {}).get("path", []))

    def walk(self, module: Json, path: str) -> Iterator[tuple[str, int]]:
        for item_id in module["inner"]["module"]["items"]:
            item = self.item(item_id)
            kind, inner = unwrap(item["inner"])
            if kind == "use" and inner["is_glob"]:
                if source := self.item(inner["id"]):
                    yield from self.walk(source, path)
                else:
                    self.globs.append((path, inner["source"]))
                continue
            name, target = (inner["name"], inner["id"]) if kind == "use" else (item["name"], item_id)
            yield f"{path}::{name}", target
            if "module" in self.item(target).get("inner", {}):
                yield from self.walk(self.item(target), f"{path}::{name}")
