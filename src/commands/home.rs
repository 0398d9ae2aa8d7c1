//! `etcdops` alone: how the cluster is, and what can be done about it.

use super::health::{self, HealthArgs};
use super::settings::{NONE_CONFIGURED, SEVERAL};
use super::{Context, Exit, Failure};
use crate::ui::Format;
use crate::ui::prompt::Prompt;

const FIRST: &str = "\
No cluster is configured yet.

  etcdops init             find a cluster and write the inventory
  etcdops playground up    a temporary cluster on this machine, for trying out every command
  etcdops --help           all commands";

const USUAL: &str = "
  etcdops logs --since 10m         the logs of all members, merged
  etcdops backup                   take a verified backup
  etcdops replace-member           replace a member, dead or alive
  etcdops --help                   all commands";

/// The words of the command that was chosen to follow, or the exit code.
pub enum FollowUp {
    Command(Vec<String>),
    End(Exit),
}

pub async fn run(context: &Context) -> Result<FollowUp, Failure> {
    let (exit, hints) = match health::run_with_suggestions(context).await {
        Ok(found) => found,
        Err(failure) if failure.what == NONE_CONFIGURED => {
            context.ui.talk(FIRST);
            return Ok(FollowUp::End(Exit::Usage));
        }
        Err(failure) if failure.what == SEVERAL => {
            let all = HealthArgs { all: true, ..HealthArgs::default() };
            return health::run(context, &all).await.map(FollowUp::End);
        }
        Err(failure) => return Err(failure),
    };
    let is_for_people = context.ui.manner.format == Format::Table && context.ui.shows_data();
    let mut commands: Vec<(String, String)> = Vec::new();
    for offered in hints.iter().flat_map(|(hint, why)| offers(hint, why)) {
        if commands.iter().all(|(known, _)| *known != offered.0) {
            commands.push(offered);
        }
    }
    if !is_for_people || context.ui.manner.quiet {
        return Ok(FollowUp::End(exit));
    }
    if commands.is_empty() {
        context.ui.say(&context.ui.with_cluster_flags(USUAL));
        return Ok(FollowUp::End(exit));
    }
    // Whatever changes something shows its plan and asks.
    let chosen = Prompt::new(&context.ui).choose("What now?", &commands).await;
    Ok(match chosen {
        Ok(Some(place)) => FollowUp::Command(commands[place].0.split(' ').map(str::to_owned).collect()),
        _ => FollowUp::End(exit),
    })
}

/// The commands of a hint, each with its reason: a line may say in which case it helps.
fn offers(hint: &str, why: &str) -> Vec<(String, String)> {
    let lines = hint.lines().map(|line| match line.split_once(": etcdops ") {
        Some((case, command)) => (format!("etcdops {command}"), case.to_owned()),
        None => (line.to_owned(), why.to_owned()),
    });
    lines.filter(|(command, _)| can_be_run(command)).collect()
}

/// The hint is one whole command, without a word that must be replaced first, and needs no shell.
fn can_be_run(hint: &str) -> bool {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || " -_./:=,@".contains(letter);
    let is_to_replace = |word: &str| word.len() > 1 && word.chars().all(|letter| letter.is_ascii_uppercase());
    hint.strip_prefix("etcdops ")
        .is_some_and(|rest| rest.chars().all(plain) && !rest.contains(": ") && !rest.split(' ').any(is_to_replace))
}

#[cfg(test)]
mod tests {
    use super::{can_be_run, offers};

    #[test]
    fn each_line_of_a_hint_is_offered_separately() {
        let hint = "etcdops start etcd-2\nif its host is permanently lost: etcdops replace-member etcd-2";
        let offered = offers(hint, "etcd-2 is unreachable");
        let expected = [
            ("etcdops start etcd-2", "etcd-2 is unreachable"),
            ("etcdops replace-member etcd-2", "if its host is permanently lost"),
        ];
        let expected = expected.map(|(command, why)| (command.to_owned(), why.to_owned()));
        assert_eq!(offered, expected);
        assert_eq!(offers("start it there", "x"), []);
    }

    #[test]
    fn only_a_whole_command_can_be_chosen() {
        for hint in ["etcdops start etcd-2", "etcdops --cluster b recover"] {
            assert!(can_be_run(hint), "{hint}");
        }
        for hint in [
            "etcdops replace-member etcd-1 --host NEW",
            "etcdops start etcd-2; then look again",
            "start etcd there",
            "etcdops start 'etcd 1'",
            "etcdops start etcd-1\netcdops health",
        ] {
            assert!(!can_be_run(hint), "{hint}");
        }
    }
}
