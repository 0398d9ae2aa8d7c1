//! Adapts suggested commands to the selected cluster. They get the flags that selected it, without which they would use
//! another cluster. A command that this cluster would refuse is replaced.

use super::program_path::replace_name;
use crate::base::hint::{Command, Hint};
use crate::base::quote::join;
use crate::cluster::statefulset;
use crate::engine::plan::types::Plan;
use crate::step::Effects;

/// The flags of this command that suggested commands need as well, as unquoted words.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterFlags {
    /// For commands about its cluster.
    pub all: Vec<String>,
    /// For commands that know their cluster, and find its connections and the backup store by the inventory and the credentials.
    pub access: Vec<String>,
    /// The cluster has no hosts, so it refuses the commands that need them.
    pub is_statefulset: bool,
}

impl ClusterFlags {
    /// The flags for another cluster of the same inventory.
    #[must_use]
    pub fn of_cluster(&self, name: &str) -> Self {
        let cluster = ["--cluster".to_owned(), name.to_owned()];
        Self { all: [&self.access[..], &cluster].concat(), ..self.clone() }
    }

    /// The hint as it applies to this cluster.
    pub fn adapt(&self, hint: &Hint) -> Hint {
        let with_flags = |command: &Command| command.with_global_flags(self.select_flags_for(&command.name_and_args()));
        let hint = hint.map(|text| self.add_to_text(text), with_flags);
        if !self.is_statefulset {
            return hint;
        }

        let hint = hint.map(str::to_owned, statefulset::prefer_manual);
        let (refused, mut kept): (Vec<Hint>, Vec<Hint>) =
            hint.lines().partition(|line| line.commands().any(statefulset::refuses_command));

        let manual = statefulset::manual_hint();
        let has_procedure = hint.commands().any(|command| command.name_and_args().contains(&"--manual"));
        if !refused.is_empty() && !has_procedure && !kept.contains(&manual) {
            kept.push(manual);
        }
        kept.into_iter().collect()
    }

    /// A message with the flags in each of its commands. No line is dropped, because a message states facts.
    pub fn add_to_text(&self, text: &str) -> String {
        replace_name(text, |words| {
            let flags = self.select_flags_for(words).iter().map(String::as_str);
            let has_flags = words[0].starts_with("--");
            join(std::iter::once("etcdops").chain(flags.filter(|_| !has_flags)))
        })
    }

    /// A line of a run's log. It is left alone if it may quote an operator's script, or the output of one.
    pub fn add_to_log(&self, plan: &Plan, text: &str) -> String {
        let is_script = |effects: &Effects| effects.script().is_some();
        if !plan.is_built_in() && plan.has_effect(is_script) { text.to_owned() } else { self.add_to_text(text) }
    }

    /// The flags that the command with these words needs. A command is about a cluster unless it is listed here.
    fn select_flags_for(&self, argv: &[&str]) -> &[String] {
        match argv {
            // The record of the run is on a host of the cluster.
            ["resume" | "runs", rest @ ..] if rest.contains(&"--from") => &self.all,
            ["apply" | "resume", ..] | ["runs", "abandon", ..] => &self.access,
            // The inventory names the team's runbooks.
            ["runbooks", "list" | "show" | "check", ..] => match self.access.first_chunk::<2>() {
                Some(config) if config[0] == "--config" => config,
                _ => &[],
            },
            ["completions" | "generate" | "help" | "init" | "playground" | "runbooks" | "runs", ..] => &[],
            _ => &self.all,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::hint::etcdops;

    fn flags(access: &[&str]) -> ClusterFlags {
        let owned = |argv: &[&str]| argv.iter().map(ToString::to_string).collect::<Vec<_>>();
        ClusterFlags { all: owned(access), access: owned(access), is_statefulset: false }
    }

    /// Without the inventory a resumed run would write its backup into another backup store.
    #[test]
    fn each_command_gets_the_flags_that_it_needs() {
        let flags = flags(&["--config", "o p.yaml"]).of_cluster("b");
        for (command, expected) in [
            (etcdops("health"), "etcdops --config 'o p.yaml' --cluster b health"),
            (etcdops("resume").arg("k3f9"), "etcdops --config 'o p.yaml' resume k3f9"),
            (
                etcdops("resume").args(["k3f9", "--from", "e1"]),
                "etcdops --config 'o p.yaml' --cluster b resume k3f9 --from e1",
            ),
            (etcdops("runs abandon").arg("k3f9"), "etcdops --config 'o p.yaml' runs abandon k3f9"),
            (etcdops("apply").arg("x.plan"), "etcdops --config 'o p.yaml' apply x.plan"),
            (etcdops("runs show").arg("k3f9"), "etcdops runs show k3f9"),
        ] {
            assert_eq!(flags.add_to_text(&command.to_string()), expected);
            let hint = flags.adapt(&command.into());
            assert_eq!(hint.to_string(), expected);
            assert_eq!(flags.add_to_text(expected), expected, "flags are added once");
        }
        let hint = flags.adapt(&etcdops("health").into());
        assert_eq!(hint.suggestions()[0].argv, ["etcdops", "--config", "o p.yaml", "--cluster", "b", "health"]);
    }

    #[test]
    fn commands_in_a_message_get_flags_and_its_prose_does_not() {
        for (text, expected) in [
            (
                "`etcdops config check`; if it is gone: etcdops replace-member e1",
                "`etcdops --cluster b config check`; if it is gone: etcdops --cluster b replace-member e1",
            ),
            ("run `etcdops health`.", "run `etcdops --cluster b health`."),
            ("etcdops resume k3f9, or etcdops runs abandon k3f9", "etcdops resume k3f9, or etcdops runs abandon k3f9"),
            ("etcdops runbooks list", "etcdops runbooks list"),
            ("No run of etcdops did that.", "No run of etcdops did that."),
        ] {
            assert_eq!(flags(&[]).of_cluster("b").add_to_text(text), expected);
            assert_eq!(flags(&[]).add_to_text(text), text);
        }
    }

    #[test]
    fn a_statefulset_gets_the_manual_instead_of_commands_for_hosts() {
        let flags = ClusterFlags { is_statefulset: true, ..flags(&[]) }.of_cluster("b");
        let text = "check it: etcdops certs list\ncopy it: etcdops backup --offline HOST\nor: etcdops certs renew";
        let hint = Hint::from_runbook(text).line(etcdops("recover").arg("--full")).line(etcdops("backup"));

        let expected = format!(
            "check it: etcdops --cluster b certs list\netcdops --cluster b backup\n{}",
            statefulset::manual_hint()
        );
        assert_eq!(flags.adapt(&hint).to_string(), expected);
        assert_eq!(flags.adapt(&flags.adapt(&hint)).to_string(), expected);
    }

    #[test]
    fn a_statefulset_gets_the_printed_procedures() {
        let flags = ClusterFlags { is_statefulset: true, ..flags(&[]) };
        let hint =
            Hint::from_runbook("Next: etcdops replace-member db-1.\netcdops recover --full").line(etcdops("recover"));

        let expected = "Next: etcdops replace-member db-1 --manual.\netcdops recover --manual";
        assert_eq!(flags.adapt(&flags.adapt(&hint)).to_string(), expected);
    }
}
