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
    let given_user = find_given_user(inputs)?;
    if let Some(user) = &given_user {
        entry.origins.set("auth.user", user.origin.clone());
        if entry.config.auth.user.as_ref() != Some(&user.name) {
            // The configured password is that of another etcd user.
            entry.config.auth.password_file = None;
        }
        entry.config.auth.user = Some(user.name.clone());
    }

    if entry.config.auth.user.is_none() {
        if inputs.flags.password_file.is_some() {
            return Err(Failure::usage("cannot use --password-file without a user").hint("add `--user NAME`"));
        }
        return Ok(PasswordSource::NotNeeded);
    }

    if let Some(given) = find_given_password(inputs, given_user.as_ref()) {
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

/// A user from a flag or a variable.
struct GivenUser {
    name: String,
    origin: Origin,
    /// From a variable of the form `USER:PASSWORD`.
    inline_password: Option<Secret<String>>,
}

fn find_given_user(inputs: &Inputs<'_>) -> Result<Option<GivenUser>, Failure> {
    if let Some(user) = &inputs.flags.user {
        if user.contains(':') {
            return Err(Failure::usage("cannot take a password in --user")
                .cause("Other users can read the command line, and it stays in your shell history.")
                .hint("use `--user NAME` with `--password-file FILE`, or set ETCDOPS_PASSWORD"));
        }
        if user.is_empty() {
            return Err(Failure::usage("--user must not be empty"));
        }
        return Ok(Some(GivenUser { name: user.clone(), origin: Origin::Flag("--user"), inline_password: None }));
    }

    let Some((variable, text)) = inputs.variables.find_first(&["ETCDOPS_USER", "ETCDCTL_USER"]) else {
        return Ok(None);
    };
    let (name, password) = text.split_once(':').unwrap_or((text, ""));
    Ok(Some(GivenUser {
        name: name.to_owned(),
        origin: Origin::Environment(variable),
        inline_password: (!password.is_empty()).then(|| Secret::new(password.to_owned())),
    }))
}

fn find_given_password(inputs: &Inputs<'_>, user: Option<&GivenUser>) -> Option<PasswordSource> {
    if let Some(path) = &inputs.flags.password_file {
        return Some(PasswordSource::File(path.clone(), Origin::Flag("--password-file")));
    }

    let from_variable = |variable: &str| {
        let value = inputs.variables.get(variable)?;
        let origin = Origin::Environment(variable.to_owned());
        Some(PasswordSource::Known(Secret::new(value.to_owned()), origin))
    };
    let from_file_variable = || {
        let path = inputs.variables.get("ETCDOPS_PASSWORD_FILE")?;
        let origin = Origin::Environment("ETCDOPS_PASSWORD_FILE".to_owned());
        Some(PasswordSource::File(path.into(), origin))
    };
    let from_user_variable = |variable: &str| {
        let user = user.filter(|user| matches!(&user.origin, Origin::Environment(name) if name == variable))?;
        Some(PasswordSource::Known(user.inline_password.clone()?, user.origin.clone()))
    };

    from_variable("ETCDOPS_PASSWORD")
        .or_else(from_file_variable)
        .or_else(|| from_user_variable("ETCDOPS_USER"))
        .or_else(|| from_variable("ETCDCTL_PASSWORD"))
        .or_else(|| from_user_variable("ETCDCTL_USER"))
}
