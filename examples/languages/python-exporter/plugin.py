"""Writes one CSV row for each request type in each phase."""

import csv
import io
import json
from typing import ClassVar

from wit_world import exports
from wit_world.exports.exporter import BeginContext
from wit_world.imports import sink
from wit_world.imports.vocabulary import PluginInfo


def escape_formula(name: str) -> str:
    """Prevents CSV injection: names are untrusted, and spreadsheets evaluate cells that look like formulas."""
    return "'" + name if name.startswith(("=", "+", "-", "@", "\t", "\r", "\n")) else name


class Identity(exports.Identity):
    def describe(self) -> PluginInfo:
        return PluginInfo(
            name="hot-pods",
            version="0.1.0",
            summary="Writes the count and latency of each request type as CSV.",
            config_schema="",  # no configuration
        )


class Exporter(exports.Exporter):
    # Each call runs on a new instance, so state is stored on the class.
    destination: ClassVar[str]

    def begin(self, context: BeginContext, config: str) -> None:
        Exporter.destination = context.sink

    def intervals(self, batch: str) -> None:
        """Receives per-second results during the run. This exporter only writes the final report."""

    def finish(self, reports: list[str]) -> None:
        # In a comparison, the first report is the comparison itself, followed by the runs.
        report = json.loads(reports[0])
        buffer = io.StringIO()
        writer = csv.writer(buffer, quoting=csv.QUOTE_NONNUMERIC)
        writer.writerow(["phase", "series", "count", "p50_ns", "p99_ns"])
        for phase in report["phases"]:
            for series in phase["series"]:
                latency = series["response_time"]
                # A series without successful requests has no percentiles, so those cells stay empty.
                p50, p99 = map(latency["percentiles_ns"].get, ["p50", "p99"])
                names = [escape_formula(phase["name"]), escape_formula(series["name"])]
                writer.writerow([*names, latency["count"], p50, p99])
        output = sink.open(self.destination, "")
        for line in buffer.getvalue().splitlines(keepends=True):
            output.write(line.encode())
        output.finish()
