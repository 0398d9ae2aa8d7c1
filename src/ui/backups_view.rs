//! Backups for people and as JSON.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::paint::Tone;
use super::table::{Cell, Column, Table};
use super::{Ui, text};
use crate::backup_list::off_site::OffSiteCopies;
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::clock::rfc3339;
use crate::base::humanize::{format_count, format_thousands};
use crate::cluster::description::ClusterDescription;
use crate::cluster::host::ClusterConfig;
use crate::etcd_files::v2_export::V2Summary;
use crate::etcd_files::{BackupMethod, BootVerification, Form, Manifest};
use crate::procedures::backup::retention::BackupDecision;

/// Names the form of `backups list -o json`.
pub const LIST: &str = "etcdops/backups/v1";
/// Names the form of `backups prune -o json`.
const PRUNE: &str = "etcdops/prune/v1";

/// Hosts that were inspected this long before a backup count as inspected with it.
const SAME_TIME: jiff::SignedDuration = jiff::SignedDuration::from_mins(5);

/// Whether the column `VERIFIED` explains its result.
#[derive(Clone, Copy)]
enum Detail {
    Full,
    Brief,
}

/// One line for each backup. A narrow terminal loses details and columns, which `backups show` has too.
pub fn render_table<'b>(ui: &Ui, backups: impl IntoIterator<Item = &'b StoredBackup>, now: jiff::Timestamp) -> String {
    let backups: Vec<&StoredBackup> = backups.into_iter().collect();
    let columns = ui.screen.stdout_columns;

    let mut table = build_table(&backups, now, Detail::Full).drop_columns_to_fit(columns, &["ETCD"]);
    if !table.fits(columns) {
        table =
            build_table(&backups, now, Detail::Brief).drop_columns_to_fit(columns, &["ETCD", "KEYS", "SIZE", "AGE"]);
    }

    // A line that is still too long is easier to scan than a block for each backup.
    table.render(ui.paint(), None)
}

fn build_table(backups: &[&StoredBackup], now: jiff::Timestamp, detail: Detail) -> Table {
    let mut table = Table::new([
        Column::Name("BACKUP"),
        Column::Name("AGE"),
        Column::Number("REVISION"),
        Column::Number("KEYS"),
        Column::Number("SIZE"),
        Column::Name("ETCD"),
        Column::Name("TYPE"),
        Column::Name("VERIFIED"),
    ]);

    for backup in backups {
        let manifest = &backup.manifest;
        let content = &manifest.content;
        let version = manifest.source.version.map_or_else(String::new, |version| version.to_string());
        table.row([
            Cell::new(manifest.name.as_str()),
            Cell::new(format_age(manifest.taken, now)),
            Cell::new(match backup.chain.as_ref().filter(|chain| chain.revision > chain.base_revision) {
                Some(chain) => format!("{}-{}", chain.base_revision, chain.revision),
                None => content.store_revision().to_string(),
            }),
            Cell::new(content.keys.to_string()),
            Cell::new(text::format_bytes(manifest.size)),
            Cell::new(version),
            Cell::new(match manifest.encrypted {
                Some(_) => format!("{}, encrypted", describe_type(manifest)),
                None => describe_type(manifest),
            }),
            summarize_verification(manifest, detail),
        ]);
    }
    table
}

/// One table for each cluster ID. Returns `None` unless there are several.
pub fn render_tables_by_cluster_id(ui: &Ui, backups: &[StoredBackup], now: jiff::Timestamp) -> Option<String> {
    let ids: BTreeSet<_> = backups.iter().map(|backup| backup.manifest.source.cluster_id).collect();
    if ids.iter().flatten().count() <= 1 {
        return None;
    }

    let mut tables = Vec::new();
    for id in ids {
        let label = id.map_or_else(|| "unknown".to_owned(), |id| id.to_string());
        let of_cluster = backups.iter().filter(|backup| backup.manifest.source.cluster_id == id);
        tables.push(format!("Cluster ID {label}\n{}", render_table(ui, of_cluster, now)));
    }
    Some(tables.join("\n\n"))
}

fn describe_type(manifest: &Manifest) -> String {
    if let Some(salvaged) = &manifest.salvaged {
        return format!("salvaged, {}", salvaged.summarize_loss());
    }
    let description = match (manifest.how, manifest.form) {
        _ if manifest.has_auth_disabled() => "no auth",
        _ if manifest.is_logical() => "logical",
        _ if manifest.rewound().is_some() => "rewound",
        _ if manifest.replayed().is_some() => "replayed",
        _ if manifest.moved_from.is_some() => "old data",
        (BackupMethod::Live, _) if manifest.content.v2_keys.is_some() => "snapshot, v2",
        (BackupMethod::Live, _) => "snapshot",
        (BackupMethod::History, _) => "history",
        (BackupMethod::Added, _) if manifest.restores_v2_data() => "added, v2",
        (BackupMethod::Added, Form::Database) => "added, bare db",
        (BackupMethod::Added, Form::DataDir | Form::V2Backup) => "added, data dir",
        (BackupMethod::Added, Form::Snapshot) => "added",
        (BackupMethod::Cold, _) if manifest.is_v2_backup() => "offline, v2",
        (BackupMethod::Cold, Form::Database) => "offline, bare db",
        (BackupMethod::Cold, _) => "offline",
    };
    description.to_owned()
}

fn describe_v2_data(manifest: &Manifest) -> String {
    let saved = manifest.content.v2_keys.map(V2Summary::format_keys);
    match (saved, manifest.describe_v2_omissions()) {
        (Some(saved), Some(omissions)) => format!("{saved}; {omissions}"),
        (Some(text), None) | (None, Some(text)) => text,
        (None, None) if manifest.v2_data => "yes".to_owned(),
        (None, None) => "none found".to_owned(),
    }
}

fn summarize_verification(manifest: &Manifest, detail: Detail) -> Cell {
    let (result, explanation, tone) = if let Some(damage) = &manifest.damage {
        ("DAMAGED".to_owned(), format!(": {damage}"), Tone::Bad)
    } else if let Some(reason) = manifest.suspect_reason() {
        (reason.label().to_uppercase(), format!(": taken {}", manifest.describe_occasion()), Tone::Warning)
    } else if let Some(verification) = &manifest.verified {
        let boot = match &verification.boot {
            Some(BootVerification::Booted { version, .. }) => format!(", booted by etcd {version}"),
            _ => String::new(),
        };
        ("yes".to_owned(), boot, Tone::Good)
    } else {
        return Cell::toned("no", Tone::Warning);
    };

    match detail {
        Detail::Full => Cell::toned(format!("{result}{explanation}"), tone),
        Detail::Brief => Cell::toned(result, tone),
    }
}

/// `5 min`, `3 h`, `12 d`.
pub(super) fn format_age(taken: jiff::Timestamp, now: jiff::Timestamp) -> String {
    let seconds = now.duration_since(taken).as_secs().max(0);
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} d", seconds / 86_400),
    }
}

/// All details of one backup, one per line.
pub fn render_details(backup: &StoredBackup, description: Option<&ClusterDescription>) -> String {
    let manifest = &backup.manifest;
    let content = &manifest.content;
    let or_unknown = |value: Option<String>| value.unwrap_or_else(|| "unknown".to_owned());
    let format_size = |bytes: u64| format!("{} ({bytes} bytes)", text::format_bytes(bytes));
    let members: Vec<String> = content
        .members
        .iter()
        .map(|member| format!("{} ({}) {}", member.name, member.id, member.peer_urls.join(",")))
        .collect();

    let mut lines = vec![
        ("backup", manifest.name.clone()),
        ("file", backup.path.clone()),
        ("taken", describe_time_taken(manifest)),
        ("type", describe_type(manifest)),
        ("cluster", manifest.cluster.clone()),
        ("cluster ID", or_unknown(manifest.source.cluster_id.map(|id| id.to_string()))),
        ("source host", or_unknown(manifest.source.host.clone())),
        ("member ID", or_unknown(manifest.source.member_id.map(|id| id.to_string()))),
        ("etcd version", or_unknown(manifest.source.version.map(|version| version.to_string()))),
        ("size", format_size(manifest.size)),
        ("SHA-256", manifest.sha256.clone()),
        ("BLAKE3", or_unknown(manifest.blake3.clone())),
        ("etcd hash", content.hash.clone()),
        ("revision", content.store_revision().to_string()),
        ("keys", content.keys.to_string()),
        ("entries", format!("{} (the key count of etcdctl 3.5 and older)", content.entries)),
        ("applied index", content.applied_index.to_string()),
        ("term", or_unknown(content.term.map(|term| term.to_string()))),
        ("storage version", or_unknown(content.storage_version.clone())),
        ("v2 data", describe_v2_data(manifest)),
        ("auth", if content.auth { "on" } else { "off" }.to_owned()),
        ("users", content.users.to_string()),
        ("alarms", if content.alarms.is_empty() { "none".to_owned() } else { content.alarms.join(", ") }),
        ("verified", describe_verification(manifest)),
    ];

    lines.extend(members.into_iter().map(|member| ("member", member)));
    if let Some(chain) = &backup.chain {
        lines.push(("changes", format!("up to revision {}, at {}", chain.revision, rfc3339(chain.last_write))));
        lines.extend(chain.ends_early.clone().map(|reason| ("changes end", reason)));
    }
    lines.push(("description", summarize_description(manifest, description)));
    lines.extend(describe_host_files(manifest));
    if let Some(extracted) = &manifest.extracted {
        lines.push(("extracted from", extracted.from.clone()));
        lines.push(("missing", manifest.describe_missing_parts().unwrap_or_else(|| "nothing".to_owned())));
    }
    if let Some(encrypted) = &manifest.encrypted {
        lines.extend(encrypted.to.iter().map(|key| ("encrypted to", key.clone())));
        lines.push(("encrypted size", format_size(encrypted.size)));
        lines.push(("file SHA-256", encrypted.sha256.clone()));
        lines.push(("last decrypted", or_unknown(encrypted.content_read.map(rfc3339))));
    }
    if let Some(salvaged) = &manifest.salvaged {
        lines.push(("missing", salvaged.describe()));
        lines.push(("from the WAL", format_count(salvaged.from_log, "key", "keys")));
    }
    let origin = &manifest.source.origin;
    lines.extend(origin.file.clone().map(|file| ("imported file", file)));
    lines.extend(origin.list_omissions().into_iter().map(|omission| ("missing", omission)));
    lines.extend(manifest.source.diverges_from.clone().map(|name| ("diverges from", name)));
    if let Some(place) = &manifest.moved_from {
        lines.push(("moved from", place.clone()));
    }
    if let Some(run) = &manifest.run {
        lines.push(("run", run.to_string()));
    }

    let lines: Vec<String> =
        lines.into_iter().map(|(name, value)| format!("{name:<16}{}", text::escape_line(&value))).collect();
    lines.join("\n")
}

fn summarize_description(manifest: &Manifest, description: Option<&ClusterDescription>) -> String {
    let Some(description) = description else {
        return if manifest.attachments.description.is_some() { "unreadable" } else { "none" }.to_owned();
    };
    let hosts: Vec<&str> = description.list_hosts_with_settings().map(|(host, _)| host).collect();
    if hosts.is_empty() {
        return "only the inventory entry".to_owned();
    }

    match description.find_oldest_date() {
        Some(at) if manifest.taken.duration_since(at) > SAME_TIME => {
            format!("{} (as of {})", hosts.join(", "), rfc3339(at))
        }
        _ => hosts.join(", "),
    }
}

fn describe_host_files(manifest: &Manifest) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    match &manifest.attachments.files {
        None => lines.push(("host files", "none".to_owned())),
        Some(files) => {
            let hosts = if files.hosts.is_empty() { "only local files".to_owned() } else { files.hosts.join(", ") };
            lines.push(("host files", hosts));
            lines.extend(files.to.iter().map(|key| ("files recipient", key.clone())));
            lines.extend(files.absent_paths.iter().map(|path| ("files not saved", format!("{path}: no host had it"))));
        }
    }

    for (host, reason) in &manifest.attachments.unsaved {
        lines.push(("files not saved", format!("{host}: {reason}")));
    }
    lines
}

/// For an added backup, only the time of the file may be known.
fn describe_time_taken(manifest: &Manifest) -> String {
    let at = rfc3339(manifest.taken);
    match manifest.how {
        BackupMethod::Added if let Some(source) = &manifest.source.origin.dated_by => format!("{at} (from {source})"),
        BackupMethod::Added => format!("{at} or earlier (file modification time)"),
        BackupMethod::Live | BackupMethod::Cold | BackupMethod::History => at,
    }
}

fn describe_verification(manifest: &Manifest) -> String {
    if let Some(damage) = &manifest.damage {
        return format!("DAMAGED: {damage}");
    }
    let Some(verification) = &manifest.verified else {
        return "no".to_owned();
    };
    let boot = verification.boot.as_ref().map_or_else(String::new, BootVerification::describe);
    let digest = verification.digest.map_or_else(String::new, |digest| format!(" ({})", digest.name()));
    let suspicion = manifest.describe_suspicion().map_or_else(String::new, |warning| format!("; {warning}"));
    format!("{}{digest}{boot}{suspicion}", rfc3339(verification.at))
}

/// The line that is printed after a check.
pub fn render_verified(backup: &StoredBackup) -> String {
    let manifest = &backup.manifest;
    let at = manifest.verified.as_ref().map(|verified| verified.at);
    let boot = manifest.verified.as_ref().and_then(|verified| verified.boot.as_ref());
    let mut lines = vec![format!(
        "Verified {}: revision {}, {}, {}{}",
        manifest.name,
        manifest.content.store_revision(),
        format_count(manifest.content.keys, "key", "keys"),
        text::format_bytes(manifest.size),
        boot.map_or_else(String::new, BootVerification::describe)
    )];
    if manifest.encrypted.as_ref().is_some_and(|encrypted| encrypted.content_read != at) {
        lines.push("Only the checksum was verified. Reading the content needs the private key.".to_owned());
    }
    lines.extend(manifest.damage.iter().map(|damage| format!("DAMAGED: {damage}")));
    lines.extend(manifest.describe_suspicion());
    lines.extend(manifest.source.origin.describe_choice().map(|choice| text::escape_line(&choice)));
    lines.join("\n  ")
}

pub fn build_list_document(cluster: &ClusterConfig, backup_list: &BackupList, off_site: &[OffSiteCopies]) -> Value {
    let broken: Vec<Value> =
        backup_list.broken.iter().map(|(name, reason)| json!({ "name": name, "why": reason })).collect();
    json!({
        "schema": LIST,
        "cluster": cluster.name,
        "folder": cluster.backup_store_dir(),
        "backups": backup_list.backups,
        "broken": broken,
        "copies": off_site.iter().map(build_off_site_document).collect::<Vec<_>>(),
    })
}

fn build_off_site_document(place: &OffSiteCopies) -> Value {
    let found = place.found.as_ref();
    let unusable: Vec<Value> =
        place.unusable.iter().map(|copy| json!({ "name": copy.name, "why": copy.why })).collect();
    json!({
        "to": place.to,
        "backups": found.map_or(&[][..], |backup_list| &backup_list.backups),
        "unusable": unusable,
        "error": found.err(),
    })
}

/// The kept and removed backups. Of those with the same reason, only the first `max_alike` get a row of their own.
pub fn build_prune_table(decisions: &[BackupDecision], max_alike: usize) -> Table {
    let mut totals: BTreeMap<&str, usize> = BTreeMap::new();
    for decision in decisions {
        *totals.entry(&decision.why).or_default() += 1;
    }

    let mut table = Table::new([Column::Name("BACKUP"), Column::Name("ACTION"), Column::Prose("REASON")]);
    let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
    for decision in decisions {
        let earlier = seen.entry(&decision.why).or_default();
        let name = match (*earlier).cmp(&max_alike) {
            Ordering::Less => decision.name.clone(),
            Ordering::Equal => {
                let rest = totals[decision.why.as_str()] - max_alike;
                format!("{} more (-v lists all)", format_thousands(rest as u64))
            }
            Ordering::Greater => continue,
        };
        *earlier += 1;
        table.row([Cell::new(name), Cell::keep_or_delete(decision.keep), Cell::new(decision.why.as_str())]);
    }
    table
}

pub fn build_prune_document(cluster: &ClusterConfig, decisions: &[BackupDecision]) -> Value {
    json!({ "schema": PRUNE, "cluster": cluster.name, "backups": decisions })
}
