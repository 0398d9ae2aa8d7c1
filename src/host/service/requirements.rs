//! The system tools that etcdops needs on a host. They are probed by their options, because distributions backport features.

use indexmap::IndexMap;

use crate::base::frame::Frame;
use crate::base::quote::quote;

/// The name of this guard for `--accept`.
pub const HOST_TOOLS: &str = "host_tools";
pub const HAS_TOOLS: &str = "the hosts have the system tools that etcdops needs";

#[derive(Debug, PartialEq, Eq)]
pub struct Requirement {
    pub name: &'static str,
    /// A shell command that changes nothing, and succeeds if the host meets the requirement or does not need it.
    probe: &'static str,
    /// The only actions that need the tool. Empty: every change needs it.
    actions: &'static [&'static str],
}

pub const REQUIREMENTS: &[Requirement] = &[
    Requirement {
        name: "systemd 236 or later",
        probe: "! uses_systemd || { systemctl --value --version && systemd-run --collect --version; }",
        actions: &[],
    },
    Requirement {
        name: "util-linux 2.31 or later",
        probe: "flock -w 1 --version && namei -om / && { ! switches_user || setpriv --init-groups --version; }",
        actions: &[],
    },
    Requirement {
        name: "coreutils",
        probe: "readlink -m / && head -c 0 --version && mv -T --version && sha256sum",
        actions: &[],
    },
    Requirement { name: "findutils", probe: "find / -maxdepth 0 -printf x", actions: &[] },
    Requirement {
        name: "awk, grep and sed",
        probe: "awk 'BEGIN { print 1 }' | sed -E 's/1+/y/' | grep -zq y",
        actions: &[],
    },
    Requirement {
        name: "GNU tar 1.29 or later",
        probe: "tar --sort=name --hole-detection=raw --version",
        actions: &["backup.copy", "etcd.move_old_data", "etcd.send_data", "file.put_back"],
    },
    Requirement { name: "diffutils", probe: "cmp /dev/null /dev/null", actions: &["settings.apply", "etcd.upgrade"] },
];

impl Requirement {
    pub fn is_essential(&self) -> bool {
        self.actions.is_empty()
    }

    pub fn is_needed_by(&self, action: &str) -> bool {
        self.is_essential() || self.actions.contains(&action)
    }
}

/// A requirement whose probe failed on a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnmetRequirement {
    pub requirement: &'static Requirement,
    /// The first line of the probe's error output.
    pub error: String,
}

impl UnmetRequirement {
    pub fn describe(&self, hosts: &str) -> String {
        format!("etcdops needs {} on {hosts} ({})", self.requirement.name, self.error)
    }
}

/// The calls of `probe_tool` in `inspect_service.sh`.
pub fn build_probes() -> String {
    REQUIREMENTS.iter().map(|one| format!("probe_tool {} {}\n", quote(one.name), quote(one.probe))).collect()
}

pub fn read_unmet(frame: &Frame) -> Vec<UnmetRequirement> {
    let read = |record: &String| {
        let mut lines = record.lines();
        let name = lines.next()?;
        let requirement = REQUIREMENTS.iter().find(|one| one.name == name)?;
        let error = lines.next().unwrap_or("the test failed without a message");
        // The shell puts its own name and a line number first.
        let error = error.split_once("eval: ").map_or(error, |(_, rest)| rest);
        Some(UnmetRequirement { requirement, error: error.chars().take(200).collect() })
    };
    frame.all_texts("unmet_requirement").iter().filter_map(read).collect()
}

/// Merges the hosts that lack the same tool.
pub fn group_by_tool<'a>(
    found: impl IntoIterator<Item = (&'a str, &'a UnmetRequirement)>,
) -> Vec<(&'a UnmetRequirement, Vec<String>)> {
    let mut groups: IndexMap<&str, (&UnmetRequirement, Vec<String>)> = IndexMap::new();
    for (host, unmet) in found {
        let (_, hosts) = groups.entry(unmet.requirement.name).or_insert((unmet, Vec::new()));
        hosts.push(host.to_owned());
    }
    groups.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_every_requirement_and_its_actions() {
        for requirement in REQUIREMENTS {
            assert!(
                include_str!("../../../docs/platforms/supported-setups.md").contains(requirement.name),
                "{requirement:?}"
            );
            for action in requirement.actions {
                assert!(include_str!("../../../runbooks/schema.json").contains(&format!("\"{action}\"")), "{action}");
            }
        }
    }
}
