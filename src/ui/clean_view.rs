//! Old data on hosts, for people and as JSON.

use serde_json::{Value, json};

use super::table::{Cell, Column, Table};
use crate::base::size::format_bytes;
use crate::cluster::host::ClusterConfig;
use crate::procedures::maintenance::old_data_dirs::CleanupDecision;

pub fn table(fates: &[CleanupDecision]) -> Table {
    let mut table = Table::new([
        Column::Name("HOST"),
        Column::Name("PATH"),
        Column::Number("SIZE"),
        Column::Name("ACTION"),
        Column::Prose("REASON"),
    ]);
    for fate in fates {
        table.row([
            Cell::new(fate.host.as_str()),
            Cell::new(fate.data_dir.path.as_str()),
            Cell::new(format_bytes(fate.data_dir.size)),
            if fate.needs_backup { Cell::new("move") } else { Cell::fate(!fate.is_removable) },
            Cell::new(fate.reason.as_str()),
        ]);
    }
    table
}

pub fn json(cluster: &ClusterConfig, fates: &[CleanupDecision]) -> Value {
    let rows: Vec<Value> = fates
        .iter()
        .map(|fate| {
            json!({
                "host": fate.host,
                "path": fate.data_dir.path,
                "size": fate.data_dir.size,
                "run": fate.data_dir.run,
                "keep": !fate.is_removable,
                "why": fate.reason,
                "needs_backup": fate.needs_backup,
                "put_back": fate.put_back,
            })
        })
        .collect();
    json!({ "schema": "etcdops/clean/v1", "cluster": cluster.name, "copies": rows })
}
