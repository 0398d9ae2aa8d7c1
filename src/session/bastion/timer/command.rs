//! The command line and the environment of a timer's service.

use std::path::Path;

use crate::base::hint::Hint;
use crate::base::quote::join;
use crate::cluster::statefulset::ObjectKey;
use crate::procedures::jobs::Task;
use crate::procedures::jobs::record::{Job, Timer};
use crate::session::settings::{GlobalOptions, Settings};
use crate::session::{Context, Failure};

/// The variables that locate etcdops' own files, and the binaries that it or a hook runs.
const PATH_VARIABLES: [&str; 6] =
    ["HOME", "PATH", "XDG_CONFIG_HOME", "XDG_DATA_HOME", "XDG_STATE_HOME", "XDG_CACHE_HOME"];

/// Variables of the AWS tools that hold no secret, for off-site copies.
const AWS_VARIABLES: [&str; 20] = [
    "AWS_PROFILE",
    "AWS_DEFAULT_PROFILE",
    "AWS_CONFIG_FILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_REGION",
    "AWS_DEFAULT_REGION",
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_S3",
    "AWS_ENDPOINT_URL_STS",
    "AWS_CA_BUNDLE",
    "AWS_ROLE_ARN",
    "AWS_ROLE_SESSION_NAME",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "AWS_REQUEST_CHECKSUM_CALCULATION",
    "AWS_EC2_METADATA_SERVICE_ENDPOINT",
    "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE",
    "SSL_CERT_FILE",
    "SSL_CERT_DIR",
];

/// The variables that select a proxy for off-site copies.
const PROXY_VARIABLES: [&str; 8] =
    ["HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy", "NO_PROXY", "no_proxy"];

/// Converts a path for use in a unit file.
pub(crate) fn absolute_utf8_path(path: &Path) -> Result<String, Failure> {
    let resolved = std::path::absolute(path)
        .map_err(|error| Failure::usage(format!("cannot find {}", path.display())).cause(error.to_string()))?;
    resolved
        .to_str()
        .map(str::to_owned)
        .ok_or_else(|| Failure::usage(format!("{} is not UTF-8, and units of systemd must be", resolved.display())))
}

/// Refuses settings that come from variables of this shell. A trial could pass without them, on another cluster.
pub(super) fn refuse_shell_settings(settings: &Settings) -> Result<(), Failure> {
    let Some((path, variable)) = settings.origins.variables().next() else { return Ok(()) };

    Err(Failure::usage(format!("`{path}` comes from ${variable}, which the timer will not have"))
        .cause("nothing was changed")
        .hint("put it into the inventory, or give it as a flag"))
}

/// Combines the current global flags, `subcommand`, and the flags that identify the job.
pub(super) fn build_argv(
    context: &Context,
    settings: &Settings,
    job: &Job,
    timer: &Timer,
    subcommand: Vec<String>,
) -> Result<Vec<String>, Failure> {
    let binary = std::env::current_exe()
        .map_err(|error| Failure::refused("cannot find the etcdops binary").cause(error.to_string()))?;

    let global = &context.global;
    let path = |given: Option<&Path>| match given {
        Some(path) if ObjectKey::from_path(path).is_none() => absolute_utf8_path(path).map(|path| Some(path.into())),
        other => Ok(other.map(Path::to_owned)),
    };
    let flags = GlobalOptions {
        config: path(settings.file.as_deref().map(Path::new))?,
        // The backup store and the records are keyed by this name.
        cluster: (settings.knows_hosts || global.cluster.is_some()).then(|| settings.cluster.name.clone()),
        cacert: path(global.cacert.as_deref())?,
        cert: path(global.cert.as_deref())?,
        key: path(global.key.as_deref())?,
        password_file: path(global.password_file.as_deref())?,
        identity: path(global.identity.as_deref())?,
        ..global.clone()
    };

    let mut argv = vec![absolute_utf8_path(&binary)?];
    argv.extend(flags.connection_args());
    if let Some(timeout) = global.timeout {
        argv.extend(["--timeout".to_owned(), timeout.to_string()]);
    }
    if global.no_hooks {
        argv.push("--no-hooks".to_owned());
    }
    argv.extend(subcommand);

    let timer_flag = if timer.is_user_unit { "--user-timer" } else { "--timer" };
    argv.extend(["--scheduled".to_owned(), job.interval.to_string(), timer_flag.to_owned(), timer.name.clone()]);
    Ok(argv)
}

/// The variables of this shell that the job needs, and that hold no secret.
pub(super) fn select_environment(
    context: &Context,
    settings: &Settings,
    task: Task,
    timer: &Timer,
) -> Vec<(String, String)> {
    let variables = context.process_env().environment;
    let mut kept = PATH_VARIABLES.to_vec();
    if settings.cluster.statefulset.is_some() {
        kept.push("KUBECONFIG");
    }

    if task == Task::Backup && !settings.cluster.backups.copies.is_empty() {
        kept.extend(AWS_VARIABLES);
        for name in PROXY_VARIABLES {
            // Every user can read the environment of a unit.
            if variables.get(name).is_some_and(|url| url.contains('@')) {
                let edit = join(timer.build_argv("systemctl", &["edit", &timer.service_unit()]));
                context.ui.warn(&format!("the timer will not use ${name}, because it contains credentials"));
                context.ui.hint(Hint::repair(format!(
                    "put it into a file with mode 600, and add `EnvironmentFile=FILE` with: {edit}"
                )));
            } else {
                kept.push(name);
            }
        }
    }

    let values = kept.into_iter().filter_map(|name| Some((name.to_owned(), variables.get(name)?.to_owned())));
    let mut environment: Vec<(String, String)> = values.collect();
    // A user's service manager may have the agent of a login session, which ends with that session.
    if timer.is_user_unit {
        environment.push(("SSH_AUTH_SOCK".to_owned(), String::new()));
    }
    environment
}
