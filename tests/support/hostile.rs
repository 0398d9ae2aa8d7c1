//! A string with shell metacharacters, and a runbook that prints it.

use serde_json::Value;

/// Prints its parameter twice, from an argv and from a script.
pub const SAY: &str = "\
title: Say something
parameters: {text: {type: text}}
steps:
  - {id: say, hosts: etcd-1, do: {host.run: {argv: [printf, '<%s>', '${{ text }}'], risk: look}}}
  - {id: again, hosts: etcd-1, do: {host.run: {script: 'printf \"<%s>\" ${{ text | quote }}', risk: look}}}
";

/// A string that creates the file `trap` if a shell gets it unquoted.
pub fn text(trap: &str) -> String {
    format!("it's \"a\"\n$(touch {trap})`touch {trap}`;touch {trap}\\ *")
}

/// Asserts that the run's events show both steps of [`SAY`] printing the string unchanged.
#[track_caller]
pub fn assert_printed_verbatim(events: &str, trap: &str) {
    let events = events.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let printed: Vec<Value> = events
        .filter(|event| event["event"] == "call-ended")
        .map(|event| event["end"]["done"]["output"]["stdout"].clone())
        .collect();
    let expected = format!("<{}>", text(trap));
    assert_eq!(printed, [expected.clone(), expected]);
}
