//! The screen of `recover` before an option is chosen.

use super::hosts;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::procedures::health::summary::predicate;
use crate::procedures::health::verdict::ClusterVerdict;
use crate::procedures::recovery::assess::StartObstacle;
use crate::procedures::recovery::planner::{Choice, Choices, Findings, Obstacle};
use crate::ui::{Ui, text};

/// How the possible options are presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listing {
    /// An interactive menu follows.
    Menu,
    /// Each one is printed with its loss and its command.
    Commands,
}

/// The first line. It is printed before any host is contacted.
pub fn describe_check_start(cluster: &str) -> String {
    format!("Checking all hosts and backups of {cluster}...")
}

/// The result for a cluster that has quorum.
pub fn describe_nothing_to_recover(cluster: &str, verdict: ClusterVerdict) -> String {
    let state = if verdict == ClusterVerdict::Healthy { predicate(verdict) } else { "has quorum" };
    format!("{cluster} {state}. There is nothing to recover.")
}

/// The question above the interactive menu.
pub fn choose_question(choices: &Choices) -> &'static str {
    if choices.better.is_some() && choices.repair.is_none() { "Otherwise, recover how?" } else { "Recover how?" }
}

/// The label and the loss of each row. A repair comes first, so that the cursor rests on it.
pub fn list_menu_rows(choices: &Choices) -> Vec<(String, String)> {
    let row = |choice: &Choice| {
        let label = choice.menu_label.as_ref().unwrap_or(&choice.label);
        (label.clone(), choice.loss.headline() + mark_if_recommended(choices, choice))
    };
    let repair = choices.repair.iter().map(|repair| {
        let place = match repair.hosts.as_slice() {
            [host] => host.as_str(),
            [] => "the cause",
            _ => "the hosts",
        };
        (format!("Repair {place} first, as shown above"), "loses nothing (recommended)".to_owned())
    });
    repair.chain(choices.in_menu().map(row)).collect()
}

/// The hosts, the advice and the options.
pub fn render(ui: &Ui, found: &Findings, choices: &Choices, listing: Listing) -> String {
    let width = ui.screen.prose_width();
    let wrap = |line: &str| text::wrap("", &text::escape_line(line), width);
    let has_option = choices.offered().next().is_some();

    let mut lines: Vec<String> = Vec::new();
    let is_advised = choices.better.is_some() && has_option && listing == Listing::Menu;
    let with_full_reason = !has_option || ui.options.verbose > 0;
    for choice in choices.full.iter().chain(&choices.all) {
        match &choice.refused {
            // The advice below says which hosts are missing.
            Some(Obstacle::Start(StartObstacle::TooFew { .. })) if is_advised => {}
            Some(obstacle) => lines.extend(render_refusal(choice, obstacle, with_full_reason, width)),
            None if listing == Listing::Menu => {
                lines.extend(choice.detail.as_deref().map(wrap));
                lines.extend(choice.failed.as_ref().map(|failed| wrap(&format!("{}: {failed}", choice.label))));
            }
            None => {}
        }
    }
    lines.extend(choices.better.iter().flat_map(Hint::lines).map(|line| wrap(&line.to_string())));
    if choices.all.is_empty() && choices.full.is_none() && choices.repair.is_none() {
        lines.push(wrap(&describe_missing_data(found)));
    }

    let mut parts = hosts::render(ui, found);
    if !lines.is_empty() {
        parts.push(lines.join("\n"));
    }
    if has_option && listing == Listing::Menu {
        return parts.join("\n\n");
    }

    if has_option {
        let options = choices.offered().zip(1..).map(|(choice, number)| render_option(number, choice, choices, width));
        parts.push(format!("Options:\n{}", options.collect::<Vec<_>>().join("\n")));
    }

    let needs_no_data = choices.all.is_empty() && choices.full.as_ref().is_some_and(|full| full.loss.is_nothing());
    if choices.without_loss().is_none() && !needs_no_data && choices.repair.is_none() {
        let restore = etcdops("recover").arg("--from-backup").placeholder("FILE");
        parts.push(wrap(&ui.with_cluster_flags(&format!("To restore a snapshot file instead: {restore}"))));
    }
    parts.join("\n\n")
}

/// Says where the old data is not. A host whose data was not read may still have it.
fn describe_missing_data(found: &Findings) -> String {
    let is_unmounted =
        |host: &String| found.services.get(host).is_some_and(|service| service.find_unmounted_volume().is_some());
    let unread = found.data_dirs.iter().filter(|(host, data_dir)| data_dir.is_err() || is_unmounted(host));
    let unread: Vec<&str> = unread.map(|(host, _)| host.as_str()).collect();
    if unread.is_empty() {
        return "The old data is in no data directory and in no backup.".to_owned();
    }
    format!("The old data was not found, but the data on {} could not be read.", and_list(&unread))
}

fn mark_if_recommended(choices: &Choices, choice: &Choice) -> &'static str {
    if choices.preferred() == Some(choice) { " (recommended)" } else { "" }
}

/// Why an option is impossible, followed by the command that overrides the refusal.
fn render_refusal(choice: &Choice, obstacle: &Obstacle, with_full_reason: bool, width: usize) -> Vec<String> {
    let mut letters = choice.label.chars();
    let action: String = letters.next().into_iter().flat_map(char::to_lowercase).chain(letters).collect();
    let reason = if with_full_reason { obstacle.to_string() } else { format!("{}.", obstacle.brief()) };
    let mut lines = vec![text::wrap("Cannot ", &format!("{action}: {reason}"), width)];
    lines.extend(
        choice
            .anyway
            .as_ref()
            .map(|command| format!("  To use it anyway: {}", text::escape_line(&command.to_string()))),
    );
    lines
}

fn render_option(number: usize, choice: &Choice, choices: &Choices, width: usize) -> String {
    let mut lines = vec![
        text::wrap(
            &format!("  {number}. "),
            &format!("{}{}", choice.what, mark_if_recommended(choices, choice)),
            width,
        ),
        text::wrap("     loses: ", &choice.loss.to_string(), width),
    ];
    lines.extend(choice.failed.as_ref().map(|failed| text::wrap("     warning: ", failed, width)));
    lines.push(format!("     {}", text::escape_line(&choice.command.to_string())));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ui::OutputOptions;
    use crate::ui::cluster_flags::ClusterFlags;

    #[test]
    fn the_command_for_another_file_has_the_flags_of_the_cluster() {
        let flags = ClusterFlags::default().of_cluster("b");
        let ui = Ui::for_cluster(OutputOptions::default(), flags);
        let shown = render(&ui, &Findings::default(), &Choices::default(), Listing::Commands);
        let words: Vec<&str> = shown.split_whitespace().collect();
        assert!(words.join(" ").contains("etcdops --cluster b recover --from-backup FILE"), "{shown}");
    }
}
