"""Writes a line of CSV for each kind of request in each phase."""

import csv
import io
import json
from typing import ClassVar

from wit_world import exports
from wit_world.exports.exporter import BeginContext
from wit_world.imports import sink
from wit_world.imports.vocabulary import PluginInfo


def text(name: str) -> str:
    """Names come from others, and a spreadsheet would compute what begins like a formula."""
    return "'" + name if name.startswith(("=", "+", "-", "@", "\t", "\r", "\n")) else name


class Identity(exports.Identity):
    def describe(self) -> PluginInfo:
        return PluginInfo(
            name="hot-pods",
            version="0.1.0",
            summary="Writes count and latencies of each kind of request as CSV.",
            config_schema="",  # there is nothing to configure
        )


class Exporter(exports.Exporter):
    # Every call gets a new object, so the class keeps what later calls need.
    destination: ClassVar[str]

    def begin(self, context: BeginContext, config: str) -> None:
        Exporter.destination = context.sink

    def intervals(self, batch: str) -> None:
        """Seconds of the run that goes on. Only the whole is written here."""

    def finish(self, reports: list[str]) -> None:
        # When runs are compared, the first report is the comparison, and theirs follow.
        report = json.loads(reports[0])
        lines = io.StringIO()
        table = csv.writer(lines, quoting=csv.QUOTE_NONNUMERIC)
        table.writerow(["phase", "series", "count", "p50_ns", "p99_ns"])
        for phase in report["phases"]:
            for series in phase["series"]:
                times = series["response_time"]
                # Without a success there are no percentiles, and their cells stay empty.
                p50, p99 = map(times["percentiles_ns"].get, ["p50", "p99"])
                names = [text(phase["name"]), text(series["name"])]
                table.writerow([*names, times["count"], p50, p99])
        output = sink.open(self.destination, "")
        for line in lines.getvalue().splitlines(keepends=True):
            output.write(line.encode())
        output.finish()
