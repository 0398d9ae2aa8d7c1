//! Asks sudo whether it records the input or the output of the SSH user's commands.

use super::script::{EntryPoint, Script};
use super::{HostQuery, ManualContext, Op};
use crate::base::frame::Frame;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct InspectSudo;

impl Op for InspectSudo {
    fn description(&self) -> String {
        "check sudo's I/O log".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::InspectSudo))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(vec!["sudo -l".to_owned()])
    }
}

impl HostQuery for InspectSudo {
    type Response = SudoIoLog;

    fn parse_response(records: &Frame) -> Result<SudoIoLog, String> {
        match records.text("rules") {
            None => Ok(SudoIoLog::default()),
            Some(rules) if rules.is_empty() => Err("`sudo -l` has failed".to_owned()),
            Some(rules) => Ok(SudoIoLog::parse(&rules)),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SudoIoLog {
    pub has_input: bool,
    pub has_output: bool,
}

impl SudoIoLog {
    /// `sudo -l` lists the defaults and then the rules, and the last match wins.
    fn parse(listing: &str) -> Self {
        let mut log = Self::default();
        let mut defaults = None;

        for line in listing.lines().map(str::trim) {
            if line.starts_with('(') {
                let defaults = *defaults.get_or_insert(log);
                log.apply_rule(line, defaults);
            } else if applies_to_root_shell(line) {
                line.split([' ', ',']).for_each(|option| log.apply_option(option));
            }
        }
        log
    }

    /// A tag lasts for the remaining commands of its rule.
    fn apply_rule(&mut self, rule: &str, mut tagged: Self) {
        let Some((users, commands)) = rule.split_once(')') else { return };
        if !names_root(users) {
            return;
        }

        for word in commands.split([' ', ',']) {
            tagged.apply_option(word);
            if is_shell(word) {
                *self = tagged;
            }
        }
    }

    fn apply_option(&mut self, option: &str) {
        match option {
            "log_input" | "log_stdin" | "LOG_INPUT:" => self.has_input = true,
            "!log_input" | "!log_stdin" | "NOLOG_INPUT:" => self.has_input = false,
            "log_output" | "log_stdout" | "LOG_OUTPUT:" => self.has_output = true,
            "!log_output" | "!log_stdout" | "NOLOG_OUTPUT:" => self.has_output = false,
            _ => {}
        }
    }
}

fn applies_to_root_shell(defaults: &str) -> bool {
    if let Some(commands) = defaults.strip_prefix("Defaults!") {
        return commands.split([' ', ',']).any(is_shell);
    }
    defaults.strip_prefix("Defaults>").is_none_or(names_root)
}

fn names_root(users: &str) -> bool {
    users.split([' ', ',', '(']).any(|user| user == "ALL" || user == "root")
}

fn is_shell(command: &str) -> bool {
    command == "ALL" || command.ends_with("/sh")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_applies_to_a_root_shell_counts() {
        for (listing, has_input, has_output) in [
            ("env_reset, use_pty\n(ALL : ALL) NOPASSWD: ALL", false, false),
            ("use_pty, log_input, log_output\n(ALL : ALL) ALL", true, true),
            ("log_input, log_output, !log_input\n(root) ALL", false, true),
            ("log_output\nDefaults!/usr/bin/sudoreplay !log_output\n(ALL) ALL", false, true),
            ("Defaults>root log_stdin\nDefaults>postgres log_output\n(ALL) ALL", true, false),
            ("(ALL) ALL\n(ALL) NOPASSWD: LOG_INPUT: /bin/ls, ALL", true, false),
            ("log_input\n(ALL) ALL\n(ALL) NOLOG_INPUT: /usr/bin/rsync", true, false),
            ("log_input\n(ALL) NOLOG_INPUT: ALL", false, false),
        ] {
            assert_eq!(SudoIoLog::parse(listing), SudoIoLog { has_input, has_output }, "{listing}");
        }
    }
}
