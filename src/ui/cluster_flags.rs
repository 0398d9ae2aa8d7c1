//! Adds cluster flags to suggested commands. If this command selected its cluster by flags, the suggestions need the same flags: without
//! them, they would use another cluster.

mod embedded;

use crate::base::hint::{Command, Hint};

/// The flags of this command that suggested commands need as well, as unquoted words.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterFlags {
    /// For commands about its cluster.
    pub all: Vec<String>,
    /// For commands that know their cluster, and find its connections and the backup store by the inventory and the credentials.
    pub access: Vec<String>,
    /// The subcommands of etcdops, as the argument parser defines them.
    pub subcommands: Vec<String>,
}

impl ClusterFlags {
    /// Those for another cluster of the same inventory.
    #[must_use]
    pub fn of_cluster(&self, name: &str) -> Self {
        let cluster = ["--cluster".to_owned(), name.to_owned()];
        Self { all: [&self.access[..], &cluster].concat(), ..self.clone() }
    }

    /// The hint with the flags in each of its commands that needs them.
    pub fn add_to(&self, hint: &Hint) -> Hint {
        let with_flags = |command: &Command| command.with_global_flags(self.needed_by(&command.name_and_args()));
        // The prose may quote an error message, which holds its commands as text.
        hint.map(|text| self.add_to_text(text), with_flags)
    }

    /// The flags that the command with these words needs. A command is about a cluster unless it is listed here.
    fn needed_by(&self, argv: &[&str]) -> &[String] {
        match argv {
            // The record of the run is on a host of the cluster.
            ["resume" | "runs", rest @ ..] if rest.contains(&"--from") => &self.all,
            ["apply" | "resume", ..] | ["runs", "abandon", ..] => &self.access,
            ["completions" | "generate" | "help" | "init" | "playground" | "runbooks" | "runs", ..] => &[],
            _ => &self.all,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::hint::etcdops;

    pub(super) fn flags(access: &[&str]) -> ClusterFlags {
        let owned = |argv: &[&str]| argv.iter().map(ToString::to_string).collect::<Vec<_>>();
        let subcommands =
            owned(&["apply", "config", "health", "replace-member", "resume", "runbooks", "runs", "start"]);
        ClusterFlags { all: owned(access), access: owned(access), subcommands }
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
            let hint = flags.add_to(&command.into());
            assert_eq!(hint.to_string(), expected);
            assert_eq!(flags.add_to_text(expected), expected, "flags are added once");
        }
        let hint = flags.add_to(&etcdops("health").into());
        assert_eq!(hint.suggestions()[0].argv, ["etcdops", "--config", "o p.yaml", "--cluster", "b", "health"]);
    }
}
