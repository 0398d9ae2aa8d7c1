//! Old data on hosts, for people and as JSON.

use serde_json::{Value, json};

use super::table::{Cell, Column, Table};
use crate::base::size::format_bytes;
use crate::cluster::host::ClusterConfig;
use crate::procedures::maintenance::old_data_dirs::CleanupDecision;

pub fn build_table(decisions: &[CleanupDecision]) -> Table {
    let mut table = Table::new([
        Column::Name("HOST"),
        Column::Name("PATH"),
        Column::Number("SIZE"),
        Column::Name("ACTION"),
        Column::Prose("REASON"),
    ]);
    for decision in decisions {
        table.row([
            Cell::new(decision.host.as_str()),
            Cell::new(decision.data_dir.path.as_str()),
            Cell::new(format_bytes(decision.data_dir.size)),
            if decision.needs_backup { Cell::new("move") } else { Cell::keep_or_delete(!decision.is_removable) },
            Cell::new(decision.reason.as_str()),
        ]);
    }
    table
}

pub fn build_document(cluster: &ClusterConfig, decisions: &[CleanupDecision]) -> Value {
    let rows: Vec<Value> = decisions
        .iter()
        .map(|decision| {
            json!({
                "host": decision.host,
                "path": decision.data_dir.path,
                "size": decision.data_dir.size,
                "run": decision.data_dir.run,
                "keep": !decision.is_removable,
                "why": decision.reason,
                "needs_backup": decision.needs_backup,
                "put_back": decision.put_back,
            })
        })
        .collect();
    json!({ "schema": "etcdops/clean/v1", "cluster": cluster.name, "copies": rows })
}
