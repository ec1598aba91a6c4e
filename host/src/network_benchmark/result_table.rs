//! Renders the measurements of a network benchmark as human-readable tables. Worker names are untrusted, so no line
//! starts with one.

use std::collections::HashMap;

use kperf_network as net;
use kperf_text::{Amount, TextBuilder};

use super::final_report::format_path_and_variant;

/// In characters. A wider matrix is shown as a list of pairs.
const MAX_WIDTH: usize = 160;

/// Client, server, path and variant.
type Key<'a> = (&'a str, &'a str, &'a str, &'a str);

/// Renders the main metric as one client/server matrix per path and variant, followed by the workers' nodes if there
/// are several.
pub fn render_tables(run: &net::NetworkRun) -> TextBuilder {
    let summaries = run.summaries();
    let cells = Cells::new(run, &summaries);
    let mut groups: Vec<(&str, &str)> = Vec::new();
    for task in &run.tasks {
        let group = (task.key.path.as_str(), task.key.variant.as_str());
        if !groups.contains(&group) {
            groups.push(group);
        }
    }
    let mut out = TextBuilder::default();
    for (path, variant) in groups {
        let samples = match cells.max_samples(path, variant) {
            0 | 1 => String::new(),
            samples => format!(": mean of {samples} samples ±95 % confidence interval"),
        };
        writeln!(
            out,
            "network: {} {}{}{samples}",
            run.benchmark,
            run.main_metric,
            format_path_and_variant(path, variant)
        );
        write_matrix(&mut out, run, &cells, path, variant);
        writeln!(out);
    }
    write_worker_nodes(&mut out, run);
    out
}

/// The main metric of every pair.
struct Cells<'a>(HashMap<Key<'a>, Cell<'a>>);

#[derive(Default)]
struct Cell<'a> {
    main: Option<&'a net::Summary>,
    error: Option<&'a net::ToolError>,
    failed: usize,
}

impl<'a> Cells<'a> {
    fn new(run: &'a net::NetworkRun, summaries: &'a [net::Summary]) -> Self {
        let mut cells: HashMap<Key<'a>, Cell<'a>> = HashMap::new();
        for task in &run.tasks {
            let key = &task.key;
            let cell = cells
                .entry((&key.client, &key.server, &key.path, &key.variant))
                .or_default();
            cell.failed += usize::from(task.error.is_some());
            cell.error = cell.error.or(task.error.as_ref());
        }
        for summary in summaries
            .iter()
            .filter(|summary| summary.metric == run.main_metric)
        {
            let key: Key<'a> = (
                &summary.client,
                &summary.server,
                &summary.path,
                &summary.variant,
            );
            if let Some(cell) = cells.get_mut(&key) {
                cell.main = cell.main.or(Some(summary));
            }
        }
        Self(cells)
    }

    fn max_samples(&self, path: &str, variant: &str) -> u64 {
        let group_cells = self
            .0
            .iter()
            .filter(|((_, _, cell_path, cell_variant), _)| {
                (*cell_path, *cell_variant) == (path, variant)
            });
        group_cells
            .filter_map(|(_, cell)| cell.main)
            .map(|main| main.estimate.samples)
            .max()
            .unwrap_or(0)
    }

    fn text(&self, key: &Key<'a>) -> String {
        let Some(cell) = self.0.get(key) else {
            return "-".to_owned();
        };
        let Some(main) = cell.main else {
            return cell.error.map_or("?", |error| &error.class).to_owned();
        };
        let estimate = &main.estimate;
        let mut text = Amount::with_interval(estimate.mean, estimate.ci95, &main.unit).to_string();
        if cell.failed > 0 {
            text.push_str(&format!(" ({} failed)", cell.failed));
        }
        text
    }
}

fn write_matrix(
    out: &mut TextBuilder,
    run: &net::NetworkRun,
    cells: &Cells<'_>,
    path: &str,
    variant: &str,
) {
    let workers_as = |role: fn(&net::TaskKey) -> &String| -> Vec<&str> {
        let names = run.workers.iter().map(|worker| &*worker.name);
        let is_in_group = |name: &&str| {
            run.tasks.iter().any(|task| {
                let key = &task.key;
                role(key) == name && key.path == path && key.variant == variant
            })
        };
        names.filter(is_in_group).collect()
    };
    let (clients, servers) = (workers_as(|key| &key.client), workers_as(|key| &key.server));
    let rows: Vec<(String, Vec<String>)> = clients
        .iter()
        .map(|client| {
            let row = servers
                .iter()
                .map(|server| cells.text(&(client, server, path, variant)));
            (format!("  {client}"), row.collect())
        })
        .collect();
    let corner = "client \\ server";
    let name_width = max_width(rows.iter().map(|(name, _)| &**name).chain([corner]));
    let columns: Vec<usize> = servers
        .iter()
        .enumerate()
        .map(|(index, server)| {
            let column_cells = rows.iter().filter_map(|(_, row)| row.get(index));
            max_width(column_cells.map(String::as_str).chain([*server]))
        })
        .collect();
    if name_width + columns.iter().map(|column| column + 2).sum::<usize>() > MAX_WIDTH {
        for (client, row) in &rows {
            for (server, text) in servers.iter().zip(row).filter(|(_, text)| *text != "-") {
                writeln!(out, "{client} → {server}  {text}");
            }
        }
        return;
    }
    let mut line = |name: &str, row: &mut dyn Iterator<Item = &str>| {
        let cells = row
            .zip(&columns)
            .map(|(text, column)| format!("  {text:>column$}"));
        writeln!(out, "{name:<name_width$}{}", cells.collect::<String>());
    };
    line(corner, &mut servers.iter().copied());
    for (client, row) in &rows {
        line(client, &mut row.iter().map(String::as_str));
    }
}

fn max_width<'a>(texts: impl Iterator<Item = &'a str>) -> usize {
    texts.map(|text| text.chars().count()).max().unwrap_or(0)
}

/// Writes the node and zone of each worker, if there are several nodes.
fn write_worker_nodes(out: &mut TextBuilder, run: &net::NetworkRun) {
    let mut nodes: Vec<_> = run.workers.iter().map(|worker| &worker.hostname).collect();
    nodes.sort();
    nodes.dedup();
    if nodes.len() < 2 {
        return;
    }
    let name_width = max_width(run.workers.iter().map(|worker| &*worker.name));
    for worker in &run.workers {
        let zone = match &*worker.zone {
            "" => String::new(),
            zone => format!(" in {zone}"),
        };
        writeln!(
            out,
            "  {:<name_width$}  on {}{zone}",
            worker.name, worker.hostname
        );
    }
    writeln!(out);
}

#[cfg(test)]
mod tests;
