package export_kperf_report_exporter

import "testing"

func TestWritesOneRowPerSeries(t *testing.T) {
	got, err := toCSV(`{"phases": [{"name": "load", "series": [
		{"name": "GET pods", "response_time": {"count": 3, "percentiles_ns": {"p50": 10, "p99": 20}}},
		{"name": "=1+1", "response_time": {"count": 0, "percentiles_ns": {}}}]}]}`)
	if err != nil {
		t.Fatal(err)
	}
	want := "phase,series,count,p50_ns,p99_ns\nload,GET pods,3,10,20\nload,'=1+1,0,,\n"
	if string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
