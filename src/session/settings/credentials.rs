//! The etcd user and password. A password comes from a file, a variable or a prompt, never from the command line.

use std::path::PathBuf;

use super::{ClusterEntry, Inputs, Origin, Settings};
use crate::base::files::read_private_secret;
use crate::base::secret::Secret;
use crate::cluster::host::Credentials;
use crate::session::{Exit, Failure};

/// The source of the password.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum PasswordSource {
    /// No user is configured.
    #[default]
    NotNeeded,
    File(PathBuf, Origin),
    Known(Secret<String>, Origin),
    /// No password was given, so prompt for it.
    Ask,
}

impl Settings {
    /// Returns the credentials, reading or prompting for the password. Returns `None` if no user is configured.
    ///
    /// `ask` shows the prompt, and returns `None` if there is no terminal or no input.
    pub async fn credentials(
        &self,
        ask: impl AsyncFnOnce(&str) -> Option<Secret<String>>,
    ) -> Result<Option<Credentials>, Failure> {
        let Some(user) = &self.cluster.auth.user else {
            return Ok(None);
        };

        let password = match &self.password {
            PasswordSource::NotNeeded => return Ok(None),
            PasswordSource::Known(password, _) => password.clone(),
            PasswordSource::File(path, _) => {
                read_private_secret(path).map_err(|error| Failure::from_error(Exit::Usage, &error))?
            }
            PasswordSource::Ask => {
                let question = format!("Password for etcd user {user} on {}", self.cluster.name);
                ask(&question).await.ok_or_else(|| {
                    Failure::refused(format!(
                        "cannot prompt for the password of etcd user {user}: no terminal or no input"
                    ))
                    .hint("use --password-file FILE, or set ETCDOPS_PASSWORD")
                })?
            }
        };
        Ok(Some(Credentials { user: user.clone(), password }))
    }
}

/// Finds the user and the source of the password; sets them in the cluster.
pub(super) fn resolve_password_source(
    inputs: &Inputs<'_>,
    entry: &mut ClusterEntry,
) -> Result<PasswordSource, Failure> {
    let (user, inline) = given_user(inputs)?;
    let configured = entry.config.auth.user.clone();
    if let Some((user, origin)) = user {
        entry.origins.set("auth.user", origin);
        if configured.as_ref() != Some(&user) {
            // The configured password is that of another etcd user.
            entry.config.auth.password_file = None;
        }
        entry.config.auth.user = Some(user);
    }

    if entry.config.auth.user.is_none() {
        if inputs.flags.password_file.is_some() {
            return Err(Failure::usage("cannot use --password-file without a user").hint("add `--user NAME`"));
        }
        return Ok(PasswordSource::NotNeeded);
    }

    if let Some(given) = given_password(inputs, &inline) {
        entry.config.auth.password_file = match &given {
            PasswordSource::File(path, origin) => {
                entry.origins.set("auth.password_file", origin.clone());
                Some(path.clone())
            }
            _ => None,
        };
        return Ok(given);
    }

    Ok(match &entry.config.auth.password_file {
        Some(path) => PasswordSource::File(path.clone(), entry.origins.of("auth.password_file")),
        None => PasswordSource::Ask,
    })
}

type InlinePassword = Option<(Secret<String>, Origin)>;

/// The user, and the password that followed it in a variable.
fn given_user(inputs: &Inputs<'_>) -> Result<(Option<(String, Origin)>, InlinePassword), Failure> {
    if let Some(user) = &inputs.flags.user {
        if user.contains(':') {
            return Err(Failure::usage("cannot take a password in --user")
                .cause("Other users can read the command line, and it stays in your shell history.")
                .hint("use `--user NAME` with `--password-file FILE`, or set ETCDOPS_PASSWORD"));
        }
        if user.is_empty() {
            return Err(Failure::usage("--user must not be empty"));
        }
        return Ok((Some((user.clone(), Origin::Flag("--user"))), None));
    }
    let Some((variable, text)) = inputs.variables.first(&["ETCDOPS_USER", "ETCDCTL_USER"]) else {
        return Ok((None, None));
    };
    let origin = Origin::Environment(variable);
    Ok(match text.split_once(':') {
        Some((user, password)) => (
            Some((user.to_owned(), origin.clone())),
            (!password.is_empty()).then(|| (Secret::new(password.to_owned()), origin)),
        ),
        None => (Some((text.to_owned(), origin)), None),
    })
}

fn given_password(inputs: &Inputs<'_>, inline: &InlinePassword) -> Option<PasswordSource> {
    if let Some(path) = &inputs.flags.password_file {
        return Some(PasswordSource::File(path.clone(), Origin::Flag("--password-file")));
    }

    let known = |variable: &str| {
        let value = inputs.variables.get(variable)?;
        let origin = Origin::Environment(variable.to_owned());
        Some(PasswordSource::Known(Secret::new(value.to_owned()), origin))
    };
    let file = || {
        let path = inputs.variables.get("ETCDOPS_PASSWORD_FILE")?;
        let origin = Origin::Environment("ETCDOPS_PASSWORD_FILE".to_owned());
        Some(PasswordSource::File(path.into(), origin))
    };
    let inline_of = |variable: &str| match inline {
        Some((secret, Origin::Environment(name))) if name == variable => {
            Some(PasswordSource::Known(secret.clone(), Origin::Environment(variable.to_owned())))
        }
        _ => None,
    };

    known("ETCDOPS_PASSWORD")
        .or_else(file)
        .or_else(|| inline_of("ETCDOPS_USER"))
        .or_else(|| known("ETCDCTL_PASSWORD"))
        .or_else(|| inline_of("ETCDCTL_USER"))
}
