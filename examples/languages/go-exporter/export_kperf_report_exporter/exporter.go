package export_kperf_report_exporter

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"slices"
	"strings"

	wit "go.bytecodealliance.org/pkg/wit/types"
	core "hot_pods/kperf_core_vocabulary"
	exporter "hot_pods/kperf_report_exporter"
	sink "hot_pods/kperf_report_sink"
)

// maxChunkBytes is the limit of one write to an output.
const maxChunkBytes = 1 << 20

type result = wit.Result[wit.Unit, core.Failure]

// report has the parts of the JSON report that this exporter reads.
type report struct {
	Phases []struct {
		Name   string
		Series []struct {
			Name         string
			ResponseTime struct {
				Count       json.Number
				Percentiles struct{ P50, P99 json.Number } `json:"percentiles_ns"`
			} `json:"response_time"`
		}
	}
}

var destination string

func Begin(context exporter.BeginContext, config string) result {
	destination = context.Sink
	return wit.Ok[wit.Unit, core.Failure](wit.Unit{})
}

// Intervals receives per-second results during the run. This exporter only writes the final report.
func Intervals(batch string) result {
	return wit.Ok[wit.Unit, core.Failure](wit.Unit{})
}

func Finish(reports []string) result {
	// In a comparison, the first report is the comparison itself, followed by the runs.
	text, err := toCSV(reports[0])
	if err != nil {
		return wit.Err[wit.Unit](core.Failure{Code: "invalid", Message: err.Error()})
	}
	opened := sink.Open(destination, "")
	if opened.IsErr() {
		return wit.Err[wit.Unit](opened.Err())
	}
	output := opened.Ok()
	for chunk := range slices.Chunk(text, maxChunkBytes) {
		if written := output.Write(chunk); written.IsErr() {
			return written
		}
	}
	return output.Finish()
}

// toCSV returns one row for each request type in each phase.
func toCSV(reportJSON string) ([]byte, error) {
	var parsed report
	if err := json.Unmarshal([]byte(reportJSON), &parsed); err != nil {
		return nil, err
	}
	rows := [][]string{{"phase", "series", "count", "p50_ns", "p99_ns"}}
	for _, phase := range parsed.Phases {
		for _, series := range phase.Series {
			// A series without successful requests has no percentiles, so those cells stay empty.
			latency := series.ResponseTime
			rows = append(rows, []string{
				escapeFormula(phase.Name), escapeFormula(series.Name),
				latency.Count.String(), latency.Percentiles.P50.String(), latency.Percentiles.P99.String(),
			})
		}
	}
	var text bytes.Buffer
	err := csv.NewWriter(&text).WriteAll(rows)
	return text.Bytes(), err
}

// escapeFormula prevents CSV injection: names are untrusted, and spreadsheets evaluate cells that look like formulas.
func escapeFormula(name string) string {
	if strings.IndexAny(name, "=+-@\t\r\n") == 0 {
		return "'" + name
	}
	return name
}
