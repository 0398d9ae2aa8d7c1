//! The messages with which sudo refuses, and what to do about them.

/// sudo's message without the refused command, which is a whole script. `None`: the text is from another program.
pub(super) fn refusal(message: &str) -> Option<String> {
    if let Some((whom, _)) = message.split_once(" is not allowed to execute ") {
        return Some(format!("{whom} is not allowed to execute `sh`"));
    }
    message.contains("sudo").then(|| message.to_owned())
}

/// `password`: sudo was given one.
pub(super) fn hint(message: &str, password: bool) -> &'static str {
    if message.starts_with("env:") {
        "install sudo on the host"
    } else if message.contains("must have a tty") {
        "add `Defaults:USER !requiretty` to sudoers on the host"
    } else if ["is not allowed to execute", "not in the sudoers", "I'm afraid I can't do that"]
        .iter()
        .any(|fragment| message.contains(fragment))
    {
        "add `USER ALL=(ALL) ALL` to sudoers on the host (a list of commands is not enough)"
    } else if password {
        "the password may be wrong, or sudo restricts this user to certain commands"
    } else {
        "use -K to enter the password, or configure passwordless sudo"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_refusal_has_its_own_advice() {
        for (message, told, remedy) in [
            (
                "sudo: sorry, you must have a tty to run sudo",
                "sudo: sorry, you must have a tty to run sudo",
                "!requiretty",
            ),
            (
                "Sorry, user ops is not allowed to execute '/usr/bin/sh -c b=$1\nshift' as root on h.",
                "Sorry, user ops is not allowed to execute `sh`",
                "ALL=(ALL)",
            ),
            ("ops is not in the sudoers file.", "ops is not in the sudoers file.", "ALL=(ALL)"),
            // sudo-rs, the sudo of Ubuntu since 25.10.
            (
                "sudo: I'm sorry ops. I'm afraid I can't do that",
                "sudo: I'm sorry ops. I'm afraid I can't do that",
                "ALL=(ALL)",
            ),
            (
                "sudo-rs: interactive authentication is required",
                "sudo-rs: interactive authentication is required",
                "-K",
            ),
            ("env: 'sudo': No such file or directory", "env: 'sudo': No such file or directory", "install sudo"),
            ("sudo: a password is required", "sudo: a password is required", "-K"),
        ] {
            assert_eq!(refusal(message).as_deref(), Some(told));
            assert!(hint(message, false).contains(remedy), "{message}: {}", hint(message, false));
        }
        assert_eq!(refusal("sh: not found"), None);
    }
}
