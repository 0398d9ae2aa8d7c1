//! The account and the host that ssh connects to.

use std::path::PathBuf;

use crate::base::quote;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::transport::host) struct SshTarget {
    pub(crate) destination: String,
    pub(crate) user: Option<String>,
    pub(crate) port: Option<u16>,
    pub(crate) config: Option<PathBuf>,
    /// The jump hosts before this one, if it is the last of several in one `ProxyJump`.
    pub(crate) jump_hosts: Option<String>,
}

impl SshTarget {
    /// Refuses values that ssh would read as an option.
    pub(super) fn validate(&self) -> Result<(), String> {
        let destination = &self.destination;
        let is_forbidden = |c: char| c.is_whitespace() || c.is_control();
        if destination.is_empty() || destination.starts_with('-') || destination.contains(is_forbidden) {
            return Err(format!("`{destination}` is not a host name"));
        }
        match &self.user {
            Some(user) if user.starts_with('-') || user.contains(is_forbidden) => {
                Err("the ssh user is not a user name".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// The arguments with which `ssh` connects there.
    pub(super) fn arguments(&self) -> Vec<String> {
        let mut argv = Vec::new();
        if let Some(config) = &self.config {
            argv.extend(["-F".to_owned(), config.to_string_lossy().into_owned()]);
        }
        if let Some(user) = &self.user {
            argv.extend(["-l".to_owned(), user.clone()]);
        }
        if let Some(port) = self.port {
            argv.extend(["-p".to_owned(), port.to_string()]);
        }
        if let Some(jump_hosts) = &self.jump_hosts {
            argv.extend(["-J".to_owned(), jump_hosts.clone()]);
        }
        argv.extend(["--".to_owned(), self.destination.clone()]);
        argv
    }

    /// The command with which the operator can log in there.
    pub(super) fn format_command(&self) -> String {
        let arguments = self.arguments();
        let arguments = arguments.iter().map(String::as_str).filter(|word| *word != "--");
        format!("ssh {}", quote::join(arguments))
    }

    /// The last host of a `ProxyJump`, as `ssh -G` prints it. Returns `None` for a form that is left to ssh.
    pub(super) fn parse_last_jump_host(&self, route: &str) -> Option<Self> {
        if route.contains(['%', '/']) {
            return None;
        }

        let (jump_hosts, last) = split_prefix(route, ',');
        let (user, address) = split_prefix(last, '@');
        let (host, port) = match address.rsplit_once(':') {
            Some((host, port)) if !address.ends_with(']') => (host, Some(port.parse().ok()?)),
            _ => (address, None),
        };

        let destination = host.trim_matches(['[', ']']).to_owned();
        let target = Self { destination, user, port, config: self.config.clone(), jump_hosts };
        target.validate().is_ok().then_some(target)
    }
}

fn split_prefix(text: &str, separator: char) -> (Option<String>, &str) {
    match text.rsplit_once(separator) {
        Some((prefix, rest)) => (Some(prefix.to_owned()), rest),
        None => (None, text),
    }
}

#[cfg(test)]
mod tests {
    use super::super::effective::SshSettings;
    use super::*;

    #[tokio::test]
    async fn the_last_jump_host_is_read_from_what_ssh_prints() {
        for (configured, expected) in [
            ("jump", Some("ssh -F /dev/null jump")),
            ("ops@corp@127.0.0.2:2222", Some("ssh -F /dev/null -l ops@corp -p 2222 127.0.0.2")),
            ("[::1]", Some("ssh -F /dev/null ::1")),
            ("a,b:22,ssh://ops@c:23", Some("ssh -F /dev/null -l ops -p 23 -J a,b:22 c")),
            ("jump-%h", None),
        ] {
            let target = SshTarget {
                destination: "etcd-1".to_owned(),
                config: Some("/dev/null".into()),
                jump_hosts: Some(configured.to_owned()),
                ..SshTarget::default()
            };
            let settings = SshSettings::query(&target.arguments()).await.unwrap();
            let jump_host = target.parse_last_jump_host(settings.jump_hosts().unwrap());
            assert_eq!(jump_host.map(|host| host.format_command()).as_deref(), expected, "{configured}");
        }
    }
}
