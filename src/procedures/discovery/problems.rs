//! SSH and sudo failures, reported once for all hosts that share them.

use indexmap::IndexMap;

use super::hosts::FoundHost;
use crate::op::CallError;

/// One failure and the hosts that have it.
pub(crate) struct SharedFailure<'a> {
    hosts: Vec<&'a str>,
    /// The error of the first host.
    pub(crate) error: &'a CallError,
    /// The login worked, and sudo failed.
    is_sudo: bool,
}

impl SharedFailure<'_> {
    /// The hosts on one line, and the cause on the next.
    pub(crate) fn text(&self) -> String {
        let what = if self.is_sudo { "sudo failed on" } else { "cannot connect over SSH to" };
        format!("{what} {}\n{}", self.hosts.join(", "), self.error.message)
    }
}

/// The SSH failures.
pub(crate) fn of_ssh(found: &[FoundHost]) -> Vec<SharedFailure<'_>> {
    grouped(found.iter().filter_map(|one| Some((one.name.as_str(), one.ssh.as_ref().err()?))), false)
}

/// The sudo failures.
pub(crate) fn of_sudo(found: &[FoundHost]) -> Vec<SharedFailure<'_>> {
    grouped(found.iter().filter_map(|one| Some((one.name.as_str(), one.no_sudo.as_ref()?))), true)
}

fn grouped<'a>(errors: impl Iterator<Item = (&'a str, &'a CallError)>, is_sudo: bool) -> Vec<SharedFailure<'a>> {
    let mut groups = IndexMap::new();
    for (host, error) in errors {
        let cause = (error.fault, common_words(error));
        let group = groups.entry(cause).or_insert(SharedFailure { hosts: Vec::new(), error, is_sudo });
        group.hosts.push(host);
    }
    groups.into_values().collect()
}

/// The words of a message, without the host's name, addresses and ports.
fn common_words(error: &CallError) -> Vec<&str> {
    let words = error.message.split([' ', '@', ':', '`']);
    words.filter(|word| *word != error.target && !word.contains(|letter: char| letter.is_ascii_digit())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::Fault;

    #[test]
    fn hosts_with_the_same_failure_share_one_message() {
        let errors = [("a", "a port 22: refused"), ("b", "b port 22: no route"), ("c", "10.0.0.3 port 22: refused")]
            .map(|(host, message)| (host, CallError::new(Fault::Connect, "connect", host, message)));
        let groups = grouped(errors.iter().map(|(host, error)| (*host, error)), false);
        let texts: Vec<String> = groups.iter().map(SharedFailure::text).collect();
        assert_eq!(
            texts,
            [
                "cannot connect over SSH to a, c\na port 22: refused",
                "cannot connect over SSH to b\nb port 22: no route"
            ]
        );
    }
}
