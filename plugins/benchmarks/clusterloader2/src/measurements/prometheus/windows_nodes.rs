//! `WindowsResourceUsagePrometheus`: node metrics from windows_exporter at the end of a test.

use super::{label_value, run_query, warn_no_data};
use crate::execute::{Execution, StepError};
use crate::summary_files::{DataItem, PerfData};

const MIB: f64 = 1024.0 * 1024.0;

/// Each entry has the names (summary, value, unit and label), the divisor of the value, and the query.
#[rustfmt::skip]
const SUMMARIES: [([&str; 4], f64, &str); 7] = [
    (["WindowsCPUUsagePrometheus", "CPU_Usage", "%", "Process"], 1.0,
     r#"topk(10, sum by (process) (irate(windows_process_cpu_time_total{process!~"Idle|Total|System"}[5m]) / on(job) group_left windows_cs_logical_processors) * 100)"#),
    (["WindowsMemoryUsagePrometheus", "Memory_Usage", "MB", "Process"], MIB,
     r#"topk(10, sum by (process) (windows_process_working_set_bytes{process!~"Idle|Total|System"}))"#),
    (["WindowsNodeStorage", "Storage_Used", "GB", "Volume"], 1024.0 * MIB, "sum by (volume) (windows_logical_disk_size_bytes)"),
    (["WindowsOpenFiles", "Open File Handles", "Handles", "Job"], 1.0, r#"sum(process_open_fds{service="windows-exporter"})"#),
    (["WindowsProcesses", "Process Handles", "Handles", "Process"], 1.0,
     r#"topk(10, sum by (process) (windows_process_io_bytes_total{process!~"Idle|Total|System"}))"#),
    (["WindowsNetwork", "Network_Bytes_Total", "MB", "NIC"], MIB, "topk(10, sum by (nic) (windows_net_bytes_total))"),
    // ClusterLoader2 divides the count as if it were bytes, and so writes 0.
    (["WindowsContainers", "Windows Container Count", "Containers", "Instance"], 1.0,
     "topk(10, sum by (instance) (windows_container_count))"),
];

pub(super) fn report(execution: &Execution<'_>) -> Result<(), StepError> {
    for ([summary, value_name, unit, label], divisor, query) in SUMMARIES {
        let items = run_query(query)?.into_iter().map(|sample| DataItem {
            data: [(
                value_name.to_owned(),
                (sample.value * 100.0 / divisor).round() / 100.0,
            )]
            .into(),
            unit: unit.to_owned(),
            labels: [(
                label.to_owned(),
                label_value(&sample, &label.to_lowercase()),
            )]
            .into(),
        });
        let data = PerfData {
            version: "v1".to_owned(),
            data_items: items.collect(),
        };
        if data.data_items.is_empty() {
            warn_no_data(summary);
        }
        execution.report_document(summary, &data);
    }
    Ok(())
}
