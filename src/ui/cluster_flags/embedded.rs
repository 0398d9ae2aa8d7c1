//! Commands in text that only humans read: error messages, runbooks, saved plans and journals.
//!
//! Such a command is recognized by the grammar of the command line, as the word `etcdops` followed by a subcommand.
//! The sentence around it does not matter.

use super::ClusterFlags;
use crate::base::quote::join;

const BINARY: &str = "etcdops ";
/// The flags of a command depend on at most this many of its words, as in `runs abandon RUN --from`.
const DECIDING_WORDS: usize = 4;

impl ClusterFlags {
    /// The text with the flags in each of its commands that needs them.
    pub fn add_to_text(&self, text: &str) -> String {
        let mut whole = String::new();
        let mut rest = text;
        while let Some(start) = rest.find(BINARY) {
            let (before, after) = rest.split_at(start + BINARY.len());
            whole.push_str(before);
            // `/usr/bin/etcdops` and `my-etcdops` are not suggested commands.
            let ends_longer_word =
                before[..start].ends_with(|letter: char| letter.is_alphanumeric() || "-_/.".contains(letter));
            let words: Vec<&str> = after.split_whitespace().take(DECIDING_WORDS).map(without_punctuation).collect();
            let is_command = self.subcommands.iter().any(|name| words.first() == Some(&name.as_str()));
            let flags = self.needed_by(&words);
            if is_command && !ends_longer_word && !flags.is_empty() {
                whole.push_str(&join(flags));
                whole.push(' ');
            }
            rest = after;
        }
        whole + rest
    }
}

fn without_punctuation(word: &str) -> &str {
    word.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::super::tests::flags;

    #[test]
    fn commands_name_the_cluster_that_they_are_about() {
        for (text, expected) in [
            ("etcdops start etcd-1", "etcdops --cluster b start etcd-1"),
            (
                "`etcdops config check`; if it is gone: etcdops replace-member e1",
                "`etcdops --cluster b config check`; if it is gone: etcdops --cluster b replace-member e1",
            ),
            ("run `etcdops health`.", "run `etcdops --cluster b health`."),
            ("etcdops resume k3f9, or etcdops runs abandon k3f9", "etcdops resume k3f9, or etcdops runs abandon k3f9"),
            ("etcdops resume k3f9 --from etcd-1", "etcdops --cluster b resume k3f9 --from etcd-1"),
            ("etcdops runbooks list", "etcdops runbooks list"),
            ("etcdops itself", "etcdops itself"),
            ("cannot read /etc/etcdops health", "cannot read /etc/etcdops health"),
        ] {
            assert_eq!(flags(&[]).of_cluster("b").add_to_text(text), expected);
            assert_eq!(flags(&[]).add_to_text(text), text);
        }
    }
}
