//! Checks that a timer's command can run without prompts and without this shell's environment.

use std::time::Duration;

use super::COMMAND_TIMEOUT;
use crate::base::files;
use crate::cluster::host::Route;
use crate::session::settings::{PasswordSource, Settings};
use crate::session::{Context, Exit, Failure};
use crate::transport::process;

const AGENT_VARIABLE: &str = "SSH_AUTH_SOCK";

/// A pass reads the data directories if a repair is due.
const PASS_TIMEOUT: Duration = Duration::from_secs(600);

fn cannot_prompt_error(message: String) -> Failure {
    Failure::usage(message).cause("a timer cannot prompt; nothing was changed")
}

/// Refuses a password that the timer could not read.
pub(super) fn check_password(settings: &Settings) -> Result<(), Failure> {
    let message = match &settings.password {
        PasswordSource::NotNeeded => return Ok(()),
        PasswordSource::File(path, _) => {
            return files::read_private_secret(path)
                .map(drop)
                .map_err(|error| Failure::from_error(Exit::Usage, &error));
        }
        PasswordSource::Known(_, origin) => format!("the password comes from {origin}, which the timer will not have"),
        PasswordSource::Ask => {
            let user = settings.cluster.auth.user.as_deref().unwrap_or_default();
            format!("the password of the etcd user {user} requires a prompt")
        }
    };
    Err(cannot_prompt_error(message).hint("put it into a file of mode 600, and give `--password-file FILE`"))
}

/// Refuses settings that come from variables of this shell.
pub(super) fn check_settings(settings: &Settings) -> Result<(), Failure> {
    match settings.origins.variables().next() {
        None => Ok(()),
        Some((path, variable)) => {
            Err(cannot_prompt_error(format!("`{path}` comes from ${variable}, which the timer will not have"))
                .hint("put it into the inventory, or give it as a flag"))
        }
    }
}

/// Refuses credentials for off-site copies that come from variables of this shell.
pub(super) fn check_off_site_credentials(context: &Context, settings: &Settings) -> Result<(), Failure> {
    const KEY: &str = "AWS_ACCESS_KEY_ID";
    let mut places = settings.cluster.backups.copies.iter();
    let uses_variables = places.any(|place| place.profile.is_none() && !place.instance_role);
    if !uses_variables || context.process_env().environment.get(KEY).is_none() {
        return Ok(());
    }
    let message = format!("the credentials for off-site copies come from ${KEY}, which the timer will not have");
    Err(Failure::usage(message)
        .cause("nothing was changed")
        .hint(format!("put them into ~/.aws/credentials (`aws configure` does), then: unset {KEY}")))
}

/// Fails if the members are reachable only with this shell's SSH agent.
pub(super) async fn check_without_ssh_agent(
    context: &Context,
    settings: &Settings,
    timer_argv: &[String],
) -> Result<(), Failure> {
    let ui = &context.ui;
    let cluster = &settings.cluster;
    let mut routes = cluster.hosts.iter().filter_map(|host| host.route).chain([cluster.route]);
    let has_agent = context.process_env().environment.get(AGENT_VARIABLE).is_some();
    if !has_agent || routes.all(|route| route == Route::Direct) {
        return Ok(());
    }

    let subcommand_index = timer_argv.iter().rposition(|word| word == "backup").unwrap_or(timer_argv.len());
    let mut argv = vec!["env", "-u", AGENT_VARIABLE];
    argv.extend(timer_argv[..subcommand_index].iter().map(String::as_str));
    argv.push("members");

    ui.set_status(Some("Checking the members without this shell's ssh agent"));
    let output = process::run(&argv, &[], COMMAND_TIMEOUT).await;
    ui.set_status(None);
    if output.is_ok_and(|output| output.code == Some(0)) {
        return Ok(());
    }

    let message = "no member is reachable without this shell's ssh agent, which the timer will not have";
    Err(Failure::refused(message).cause("nothing was changed").hint(format!(
        "give ssh a key without a passphrase (`IdentityFile` in ~/.ssh/config) until this works: env -u {AGENT_VARIABLE} etcdops members"
    )))
}

/// Fails if a pass could not query the members and their hosts without a prompt and without this shell's SSH agent.
pub(super) async fn check_repair_pass(context: &Context, timer_argv: &[String]) -> Result<(), Failure> {
    let mut argv = vec!["env", "-u", AGENT_VARIABLE];
    argv.extend(timer_argv.iter().map(String::as_str));
    argv.push("--plan");

    context.ui.set_status(Some("Planning a pass without this shell's ssh agent"));
    let output = process::run(&argv, &[], PASS_TIMEOUT).await;
    context.ui.set_status(None);

    let verdicts = [Exit::Done, Exit::Refused, Exit::Differs, Exit::Degraded].map(|exit| Some(exit.code().into()));
    let causes = match output {
        Ok(output) if verdicts.contains(&output.code) => return Ok(()),
        Ok(output) => output
            .stderr
            .lines()
            .take_while(|line| !line.starts_with("hint:"))
            .map(str::trim)
            .collect::<Vec<_>>()
            .join(" "),
        Err(error) => error.to_string(),
    };
    Err(Failure::refused("cannot install the timer: a pass fails without a terminal and an ssh agent")
        .cause(causes.trim_start_matches("error: "))
        .hint(format!("make this work first: env -u {AGENT_VARIABLE} etcdops converge --repair --plan </dev/null")))
}
