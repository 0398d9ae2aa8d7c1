//! Adds cluster flags to suggested commands. If this command selected its cluster by flags, the suggestions need the same flags: without
//! them, they would use another cluster.

use crate::base::quote::quote;
use crate::runbook::command::COMMANDS;

/// The flags of this command that suggested commands need as well, as they would be typed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterFlags {
    /// For commands about its cluster.
    pub all: String,
    /// For commands that know their cluster, and find its connections and the library by the inventory and the credentials.
    pub access: String,
}

impl ClusterFlags {
    /// Those for another cluster of the same inventory.
    #[must_use]
    pub fn of_cluster(&self, name: &str) -> Self {
        let all = format!("{} --cluster {}", self.access, quote(name));
        Self { all: all.trim_start().to_owned(), access: self.access.clone() }
    }
}

/// Whether the command takes a cluster. `apply`, `resume` and `runs` know theirs, unless the record of the run is on a host.
pub fn is_about_a_cluster(name: &str) -> bool {
    ABOUT_A_CLUSTER.contains(&name) || COMMANDS.iter().any(|command| command.words().0 == name)
}

/// Those that are not made from a runbook's header.
const ABOUT_A_CLUSTER: &[&str] = &[
    "add-member",
    "alarms",
    "backup",
    "backups",
    "certs",
    "clean",
    "config",
    "converge",
    "create-cluster",
    "downgrade",
    "health",
    "logs",
    "members",
    "plan",
    "promote-member",
    "recover",
    "rehearse",
    "remove-member",
    "replace-member",
    "restore-keys",
    "run",
    "top",
    "update-member",
    "upgrade",
];

const PROGRAM: &str = "etcdops ";

/// The text with the flags in each of its commands that needs them.
pub(super) fn insert(text: &str, flags: &ClusterFlags) -> String {
    let mut whole = String::new();
    let mut rest = text;
    while let Some(place) = rest.find(PROGRAM) {
        let (before, after) = rest.split_at(place + PROGRAM.len());
        whole.push_str(before);
        // `/usr/bin/etcdops` and `my-etcdops` are not suggested commands.
        let begins = before[..place]
            .chars()
            .next_back()
            .is_none_or(|letter| !letter.is_alphanumeric() && !"-_/.".contains(letter));
        let needed = if begins { needed(after, flags) } else { "" };
        if !needed.is_empty() {
            whole.push_str(needed);
            whole.push(' ');
        }
        rest = after;
    }
    whole + rest
}

/// The flags that the command with these words needs.
fn needed<'f>(words: &str, flags: &'f ClusterFlags) -> &'f str {
    let ends = |letter: char| !(letter.is_ascii_alphanumeric() || letter == '-');
    let verb = words.split(ends).next().unwrap_or_default();
    match verb {
        // `resume RUN --from HOST`, `runs abandon RUN --from HOST`.
        "resume" | "runs" if words.split_whitespace().take(4).any(|word| word == "--from") => &flags.all,
        "apply" | "resume" => &flags.access,
        "runs" if words.starts_with("runs abandon") => &flags.access,
        _ if !flags.all.is_empty() && is_about_a_cluster(verb) => &flags.all,
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_name_the_cluster_that_they_are_about() {
        let flags = ClusterFlags::default().of_cluster("b");
        for (text, expected) in [
            ("etcdops start etcd-1", "etcdops --cluster b start etcd-1"),
            (
                "`etcdops config check`; if it is gone: etcdops replace-member e1",
                "`etcdops --cluster b config check`; if it is gone: etcdops --cluster b replace-member e1",
            ),
            ("etcdops resume k3f9, or etcdops runs abandon k3f9", "etcdops resume k3f9, or etcdops runs abandon k3f9"),
            ("etcdops resume k3f9 --from etcd-1", "etcdops --cluster b resume k3f9 --from etcd-1"),
            ("etcdops runbooks list", "etcdops runbooks list"),
            ("etcdops itself", "etcdops itself"),
            ("cannot read /etc/etcdops health", "cannot read /etc/etcdops health"),
        ] {
            assert_eq!(insert(text, &flags), expected);
            assert_eq!(insert(text, &ClusterFlags::default()), text);
        }
    }

    /// Without the inventory a resumed run would write its backup into another library.
    #[test]
    fn commands_that_know_their_cluster_need_the_inventory() {
        let flags = ClusterFlags { all: String::new(), access: "--config o.yaml".to_owned() }.of_cluster("b");
        for (text, expected) in [
            ("etcdops health", "etcdops --config o.yaml --cluster b health"),
            ("etcdops resume k3f9", "etcdops --config o.yaml resume k3f9"),
            ("etcdops runs abandon k3f9", "etcdops --config o.yaml runs abandon k3f9"),
            ("etcdops apply x.plan", "etcdops --config o.yaml apply x.plan"),
            ("etcdops runs show k3f9", "etcdops runs show k3f9"),
        ] {
            assert_eq!(insert(text, &flags), expected);
        }
    }
}
