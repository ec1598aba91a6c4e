"""Creates ConfigMaps at a fixed rate, then deletes them."""

import json

from wit_world import exports
from wit_world.exports.benchmark import RunContext, Verdict
from wit_world.imports import cluster, run
from wit_world.imports.vocabulary import PluginInfo

# The host validates the configuration against this schema, and applies its defaults, before calling `run`.
SCHEMA = {
    "type": "object",
    "properties": {
        "objects": {"description": "Number of ConfigMaps.", "type": "integer", "minimum": 1, "default": 100},
        "ratePerSecond": {
            "description": "ConfigMaps to create, and then delete, per second.",
            "type": "number",
            "exclusiveMinimum": 0,
            "default": 50,
        },
    },
    "additionalProperties": False,
    # A benchmark needs no grants in its own namespace.
    "x-grants": [],
}

CONFIG_MAP = cluster.Kind(api_version="v1", kind="ConfigMap")


class Identity(exports.Identity):
    def describe(self) -> PluginInfo:
        return PluginInfo(
            name="hot-pods",
            version="0.1.0",
            summary="Creates ConfigMaps at a fixed rate, then deletes them.",
            config_schema=json.dumps(SCHEMA),
        )


def action(verb: str, namespace: str, name: str) -> cluster.Action:
    manifest = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": namespace, "name": name}}
    body = json.dumps(manifest) if verb == "create" else ""
    operation = cluster.Operation(verb, CONFIG_MAP, namespace, name, subresource="", patch_type="", body=body)
    return cluster.Action(at_ns=0, operations=[operation])


def run_bulk(verb: str, namespace: str, objects: int, rate: float) -> cluster.BulkOutcome:
    """Applies the verb to every ConfigMap at a fixed rate. The host measures the requests and reports them as a phase."""
    options = cluster.BulkOptions(verb, rate, burst=0, scheduled=False, in_flight=0, stop_on_failure=False)
    with cluster.Bulk(options) as bulk:
        for number in range(objects):
            bulk.push([action(verb, namespace, f"cm-{number}")])
        outcome = bulk.finish()
    return outcome


class Benchmark(exports.Benchmark):
    def wanted_grants(self) -> list[str]:
        return []

    def run(self, context: RunContext, config: str) -> Verdict:
        settings = json.loads(config)
        objects, rate = int(settings["objects"]), float(settings["ratePerSecond"])
        # The run owns namespaces whose names contain its ID. The host deletes them when the run ends.
        namespace = f"configmaps-{context.run_id}"
        if context.dry_run:
            run.report_finding("info", "dry-run", f"would create {objects} ConfigMaps in {namespace}")
            return Verdict(passed=True, message="")

        # A failed call raises `componentize_py_types.Err`. If it is not caught, the host reports the failure.
        cluster.create_namespace(namespace, [])
        created = run_bulk("create", namespace, objects, rate)
        deleted = run_bulk("delete", namespace, objects, rate)
        failures = created.failed + deleted.failed
        return Verdict(
            passed=failures == 0,
            message=f"ConfigMaps created: {created.succeeded}, deleted: {deleted.succeeded}, failed requests: {failures}",
        )
