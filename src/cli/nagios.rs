//! A monitoring plugin's contract, even if it cannot do its work: one line on stdout, and the code 3.

use std::ffi::OsString;

use crate::session::Exit;
use crate::ui::{OutputOptions, Ui};

/// The plugin's code for an unknown state.
const UNKNOWN: u8 = 3;

/// `health -o nagios`, in any spelling; also if the rest of the line is wrong.
pub(super) fn is_requested(argv: &[OsString]) -> bool {
    let argv: Vec<&str> = argv.iter().skip(1).filter_map(|word| word.to_str()).collect();
    let flag = |pair: &[&str]| matches!(pair, ["-o" | "--output" | "-w" | "--write-out", "nagios"]);
    let joined = |word: &&str| {
        matches!(word.strip_suffix("nagios"), Some("-o" | "-o=" | "--output=" | "-w" | "-w=" | "--write-out="))
    };
    argv.contains(&"health") && (argv.windows(2).any(flag) || argv.iter().any(joined))
}

/// Prints that the state is unknown, and why.
pub(super) fn unknown(reason: &str) -> Exit {
    // The text after a bar is performance data.
    let reason = reason.replace('|', " ");
    let words: Vec<&str> = reason.split_whitespace().collect();
    Ui::new(OutputOptions::default()).data(&format!("ETCD UNKNOWN - {}", words.join(" ")));
    Exit::Nagios(UNKNOWN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nagios_output_is_recognized_in_any_spelling() {
        let asked = |line: &str| is_requested(&line.split(' ').map(OsString::from).collect::<Vec<_>>());
        for line in [
            "etcdops health -o nagios",
            "etcdops health -onagios --cluster x",
            "etcdops --output nagios --bogus health",
            "etcdops health --output=nagios",
            "etcdops health -w nagios",
        ] {
            assert!(asked(line), "{line}");
        }
        for line in ["etcdops health -o json", "etcdops members -o nagios", "etcdops health nagios"] {
            assert!(!asked(line), "{line}");
        }
    }
}
