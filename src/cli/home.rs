//! `etcdops` alone: how the cluster is, and what can be done about it.

use crate::base::hint::Suggestion;
use crate::base::quote::join;
use crate::commands::health::{self, HealthArgs};
use crate::findings::problem::Problem;
use crate::session::failure::NoCluster;
use crate::session::{Context, Exit, Failure};
use crate::ui::Format;
use crate::ui::prompt::Prompt;

const FIRST: &str = "\
No cluster is configured yet.

  etcdops init              Find a cluster and write the inventory
  etcdops playground tour   Try the main commands on a temporary local cluster
  etcdops --help            List all commands";

const USUAL: &str = "
Common commands:
  etcdops logs --since 10m   Show the logs of all members
  etcdops backup             Take and verify a backup
  etcdops replace-member     Replace a member
  etcdops --help             List all commands";

/// The command line that the operator chose to run next, or the exit code.
pub(super) enum FollowUp {
    Command(Vec<String>),
    End(Exit),
}

pub(super) async fn run(context: &Context) -> Result<FollowUp, Failure> {
    let (exit, problems) = match health::run_with_suggestions(context).await {
        Ok(found) => found,
        Err(failure) if failure.no_cluster == Some(NoCluster::NoneConfigured) => {
            context.ui.eprint(FIRST);
            return Ok(FollowUp::End(Exit::Usage));
        }
        Err(failure) if failure.no_cluster == Some(NoCluster::Ambiguous) => {
            let all = HealthArgs { all: true, ..HealthArgs::default() };
            return health::run(context, &all).await.map(FollowUp::End);
        }
        Err(failure) => return Err(failure),
    };

    let is_for_people = context.ui.options.format == Format::Table && context.ui.is_stdout_terminal();
    let offers = offers(&problems);
    if !is_for_people || context.ui.options.quiet {
        return Ok(FollowUp::End(exit));
    }
    if offers.is_empty() {
        context.ui.info(&context.ui.with_cluster_flags(USUAL));
        return Ok(FollowUp::End(exit));
    }

    // Each command that changes something shows its plan and asks for confirmation.
    let entries: Vec<(String, String)> = offers.iter().map(|offer| (join(&offer.argv), offer.reason.clone())).collect();
    context.ui.eprint("");
    let chosen = Prompt::new(&context.ui).choose("What now?", &entries).await;
    Ok(match chosen {
        Ok(Some(place)) => FollowUp::Command(offers[place].argv.clone()),
        _ => FollowUp::End(exit),
    })
}

/// An entry of the menu.
#[derive(Debug)]
struct Offer {
    argv: Vec<String>,
    reason: String,
}

/// Each runnable command of the hints once, with its condition or else the problem that it solves.
fn offers(problems: &[Problem]) -> Vec<Offer> {
    let mut offers: Vec<Offer> = Vec::new();
    for problem in problems {
        for Suggestion { argv, when, runnable } in problem.hint.suggestions() {
            if runnable && offers.iter().all(|offer| offer.argv != argv) {
                offers.push(Offer { argv, reason: when.unwrap_or_else(|| problem.text.clone()) });
            }
        }
    }
    offers
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::hint::{Hint, etcdops};
    use crate::findings::problem::{Code, warning};

    fn offered(hint: Hint) -> Vec<String> {
        let problem = warning(Code::MemberUnreachable, "it is down", hint);
        let offers = offers(&[problem.clone(), problem]);
        offers.iter().map(|offer| format!("{} ({})", offer.argv.join("|"), offer.reason)).collect()
    }

    #[test]
    fn each_step_is_offered_once_with_its_reason() {
        let hint = Hint::from(etcdops("start").arg("etcd 2"))
            .line(Hint::when("if its host is lost", etcdops("replace-member").arg("e2")));
        assert_eq!(
            offered(hint),
            ["etcdops|start|etcd 2 (it is down)", "etcdops|replace-member|e2 (if its host is lost)"]
        );
    }

    #[test]
    fn placeholders_mentions_and_prose_are_not_offered() {
        let hint = Hint::from(etcdops("replace-member").args(["e1", "--host"]).placeholder("NEW"))
            .line(etcdops("start").arg("etcd-2") + "; then look again")
            .line("the host says: etcdops stop etcd-1");
        assert_eq!(offered(hint), [""; 0]);
    }
}
