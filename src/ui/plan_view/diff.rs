//! The lines of `plan.diff`.

use indexmap::IndexMap;

use super::View;
use crate::base::humanize::and_list;
use crate::engine::plan::types::Plan;
use crate::ui::text;

pub(super) fn render(plan: &Plan, view: &View<'_>) -> String {
    render_lines(&plan.summary.diff, view)
}

/// The diff of the short plan. A recovery may set up each of its hosts with a dozen settings, which would push its data
/// loss off the screen. It only names what is set up on which hosts.
pub(super) fn render_short(plan: &Plan, view: &View<'_>) -> String {
    if !plan.is_recovery() {
        return render(plan, view);
    }

    let hosts: Vec<&str> = plan.cluster.hosts.iter().map(|host| host.name.as_str()).collect();
    render_lines(&fold_host_blocks(&plan.summary.diff, &hosts), view)
}

fn render_lines(lines: &[String], view: &View<'_>) -> String {
    let line = |line: &String| {
        let line = text::escape_line(line);
        match (line.strip_prefix('-'), line.strip_prefix('+')) {
            (Some(old), _) => text::wrap(&format!("  {} ", view.paint.red("-")), old.trim_start(), view.columns),
            (_, Some(new)) => text::wrap(&format!("  {} ", view.paint.green("+")), new.trim_start(), view.columns),
            _ => text::wrap("  ", &line, view.columns),
        }
    };
    lines.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// A heading that names a host, as in `TLS settings on HOST, to match etcd-1`.
struct HostHeading<'a> {
    before: &'a str,
    host: &'a str,
    after: &'a str,
}

impl<'a> HostHeading<'a> {
    fn parse(heading: &'a str, hosts: &[&str]) -> Option<Self> {
        let (before, rest) = heading.split_once(" on ")?;
        let (host, after) = rest.split_at(rest.find(',').unwrap_or(rest.len()));
        hosts.contains(&host).then_some(Self { before, host, after })
    }
}

/// Replaces the blocks about single hosts with their headings, and names each heading once. Other blocks stay.
fn fold_host_blocks(lines: &[String], hosts: &[&str]) -> Vec<String> {
    let mut kept = Vec::new();
    let mut headings: IndexMap<(&str, &str), Vec<&str>> = IndexMap::new();
    for block in lines.chunk_by(|_, next| next.starts_with(['+', '-'])) {
        let Some(heading) = HostHeading::parse(&block[0], hosts) else {
            kept.extend_from_slice(block);
            continue;
        };

        let named = headings.entry((heading.before, heading.after)).or_default();
        if !named.contains(&heading.host) {
            named.push(heading.host);
        }
    }

    for ((before, after), hosts) in &headings {
        kept.push(format!("{before} on {}{after}", and_list(hosts)));
    }
    if !headings.is_empty() {
        kept.push("The full plan lists the values.".to_owned());
    }
    kept
}
