//! Names etcdops by its path in suggested commands, so that they can be pasted although it is not on the `PATH`.

use crate::base::hint::SUBCOMMANDS;

/// The path to show, quoted for a shell. `make try` and the playground's tour set it for the commands that they run.
pub const VARIABLE: &str = "ETCDOPS_PROGRAM";

const NAME: &str = "etcdops ";

/// The text with `path` at the start of each etcdops command.
pub(super) fn substitute_in_commands(text: &str, path: &str) -> String {
    replace_name(text, |_| path.to_owned())
}

/// Replaces the word `etcdops` before each subcommand or flag. `spell` gets the remaining words of that line.
pub(super) fn replace_name(text: &str, spell: impl Fn(&[&str]) -> String) -> String {
    let mut result = String::new();
    let mut copied = 0;

    for (start, _) in text.match_indices(NAME) {
        let starts_word = text[..start].chars().next_back().is_none_or(|before| " \n`'(".contains(before));
        let line = text[start + NAME.len()..].lines().next().unwrap_or_default();
        let words: Vec<&str> = line.split(|letter: char| !letter.is_alphanumeric() && letter != '-').collect();

        if starts_word && (words[0].starts_with("--") || SUBCOMMANDS.contains(&words[0])) {
            result.push_str(&text[copied..start]);
            result.push_str(&spell(&words));
            copied = start + NAME.trim_end().len();
        }
    }

    result + &text[copied..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_are_changed() {
        let text = "etcdops health\nhint: etcdops --cluster a members, or `etcdops recover`";
        let expected = "./e health\nhint: ./e --cluster a members, or `./e recover`";
        assert_eq!(substitute_in_commands(text, "./e"), expected);

        let prose = "etcdops cannot stop it. Files: /share/etcdops runs, bin/etcdops health";
        assert_eq!(substitute_in_commands(prose, "./e"), prose);
    }
}
