"""Grafana's own model keeps every field of the dashboards that are named: none is unknown or misplaced."""

import json
import sys

from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.models.dashboard import Dashboard


def check(ours, theirs, place):
    if isinstance(ours, (dict, list)):
        for key in ours if isinstance(ours, dict) else range(len(ours)):
            assert isinstance(ours, list) or key in theirs, f"{place}: {key} is unknown"
            check(ours[key], theirs[key], f"{place}/{key}")
    else:
        assert ours == theirs, place


register_default_plugins()
for file in sys.argv[1:]:
    ours = json.load(open(file))
    for panel in ours["panels"]:
        for target in panel["targets"]:
            target["datasource"] = panel["datasource"]
    check(ours, json.loads(JSONEncoder().encode(Dashboard.from_json(ours))), file)
