import json
import unittest
from unittest import mock

from wit_world.exports.exporter import BeginContext
from wit_world.imports import sink

import plugin


class ExporterTest(unittest.TestCase):
    def test_writes_one_row_per_series(self) -> None:
        series = [
            {"name": "GET pods", "response_time": {"count": 3, "percentiles_ns": {"p50": 10, "p99": 20}}},
            {"name": "=1+1", "response_time": {"count": 0, "percentiles_ns": {}}},
        ]
        # Host functions exist only inside kperf-host, so the test replaces them.
        with mock.patch.object(sink, "open") as open_output:
            plugin.Exporter().begin(BeginContext(run_id="abc", sink="out", sink_kind="file", labels=[]), "{}")
            plugin.Exporter().finish([json.dumps({"phases": [{"name": "load", "series": series}]})])

        output = open_output.return_value
        rows = b"".join(call.args[0] for call in output.write.call_args_list).decode().splitlines()
        self.assertEqual(rows[1:], ['"load","GET pods",3,10,20', '"load","\'=1+1",0,"",""'])
        output.finish.assert_called_once()
