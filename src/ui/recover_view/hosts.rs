//! The table of hosts in `recover`, and the notes below it.

use crate::base::sort::StableSort;
use crate::op::CallError;
use crate::op::data_dir::{DataDirState, MemberRole};
use crate::procedures::recovery::planner::Findings;
use crate::ui::paint::Tone;
use crate::ui::table::{Cell, Column, Table};
use crate::ui::{Ui, text};

/// The table, and the notes that the operator can act on. `-v` adds the raft state and the errors of unreachable hosts.
pub(super) fn render(ui: &Ui, found: &Findings) -> Vec<String> {
    let verbose = ui.options.verbose > 0;
    let mut columns = vec![Column::Name("HOST"), Column::Name("DATA"), Column::Number("REVISION")];
    if verbose {
        let numbers = ["COMMITTED", "UNCOMMITTED", "TERM"].map(Column::Number);
        columns.extend(std::iter::once(Column::Name("MEMBER")).chain(numbers));
    }
    let mut table = Table::new(columns);

    let mut data_dirs: Vec<_> = found.data_dirs.iter().collect();
    data_dirs.stable_sort_by_key(|(host, _)| natural_sort_key(host));
    let mut lines = Vec::new();
    for (host, data_dir) in data_dirs {
        let host = text::escape_line(host);
        let mut row = vec![Cell::new(host.as_str())];
        match data_dir {
            Ok(data_dir) => row.extend(build_cells(data_dir, verbose)),
            Err(error) if error.is_removable_obstacle() => row.push(Cell::toned("unreadable", Tone::Bad)),
            Err(_) => row.push(Cell::toned("unreachable", Tone::Bad)),
        }
        table.row(row);

        let wrapped = |note: &String| text::wrap(&format!("{host}: "), note, ui.screen.prose_width());
        lines.extend(list_notes(data_dir.as_ref(), verbose).iter().map(wrapped));
    }

    let mut parts = vec![table.render(ui.paint(), ui.screen.stdout_columns)];
    if !lines.is_empty() {
        parts.push(lines.join("\n"));
    }
    parts
}

/// Sorts `etcd-2` before `etcd-10`.
fn natural_sort_key(host: &str) -> (&str, usize, &str) {
    let stem = host.trim_end_matches(|c: char| c.is_ascii_digit());
    (stem, host.len(), host)
}

fn build_cells(data_dir: &DataDirState, verbose: bool) -> Vec<Cell> {
    let (state, tone) = match (data_dir.has_data, data_dir.is_intact()) {
        (false, _) => ("empty", Tone::Bad),
        (true, true) if data_dir.unread_reason.is_some() => ("unverified", Tone::Warning),
        (true, true) => ("intact", Tone::Good),
        (true, false) => ("corrupt", Tone::Bad),
    };

    let role = match data_dir.role {
        MemberRole::Voter => None,
        MemberRole::Learner => Some("learner"),
        MemberRole::Removed => Some("removed"),
        MemberRole::Unknown => Some("role unknown"),
    };
    let running = (data_dir.running && verbose).then_some("running");
    let labels = [Some(state), role.filter(|_| data_dir.has_data), running, data_dir.fenced.then_some("fenced")];
    let mut cells = vec![Cell::toned(labels.into_iter().flatten().collect::<Vec<_>>().join(", "), tone)];

    if data_dir.has_data {
        cells.push(Cell::new(format_revision(data_dir)));
    }
    if data_dir.has_data && verbose {
        cells.push(Cell::new(data_dir.member.map_or_default(|id| id.to_string())));
        cells.extend(
            [data_dir.committed(), data_dir.uncommitted(), data_dir.last_term]
                .map(|number| Cell::new(number.to_string())),
        );
    }
    cells
}

/// A range if the WAL has requests that the database lacks, because not every request creates a revision.
fn format_revision(data_dir: &DataDirState) -> String {
    match data_dir.store_revision().zip(data_dir.revision_after_start()) {
        None => "unknown".to_owned(),
        Some((stored, at_most)) if stored < at_most => format!("{stored}-{at_most}"),
        Some((stored, _)) => stored.to_string(),
    }
}

fn list_notes(data_dir: Result<&DataDirState, &CallError>, verbose: bool) -> Vec<String> {
    let data_dir = match data_dir {
        Ok(data_dir) => data_dir,
        Err(error) if verbose || error.is_removable_obstacle() => return vec![error.message.clone()],
        Err(_) => return Vec::new(),
    };
    let found = data_dir.damage.iter().chain(&data_dir.unread_reason).chain(&data_dir.notes);
    let mut notes: Vec<String> = found.chain(data_dir.alarms_after_replay()).cloned().collect();
    if data_dir.v2_data {
        notes.push("has data of the v2 API, which snapshots do not contain".to_owned());
    }
    if data_dir.is_blank() {
        notes.push("has no keys, so etcd may have restarted with an empty data directory".to_owned());
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::{DataDirState, format_revision, natural_sort_key};

    #[test]
    fn requests_in_the_wal_are_not_shown_as_revisions() {
        let unreadable = DataDirState { has_data: true, commit: 1010, unapplied: 1004, ..DataDirState::default() };
        assert_eq!(format_revision(&unreadable), "unknown");
        let behind = DataDirState { revision: 616, consistent_index: 900, unapplied: 65, ..unreadable };
        assert_eq!(format_revision(&behind), "616-681");
        assert_eq!(format_revision(&DataDirState { unapplied: 0, ..behind }), "616");
    }

    #[test]
    fn hosts_are_sorted_by_name_and_number() {
        let mut hosts = ["etcd-10", "db", "etcd-2", "etcd-1"];
        hosts.sort_by_key(|host| natural_sort_key(host));
        assert_eq!(hosts, ["db", "etcd-1", "etcd-2", "etcd-10"]);
    }
}
