//! `etcdops init`: from one address to an inventory that works.

mod borrow;
mod draft;
mod hosts;
mod start;
mod write;

use self::draft::{ClusterDraft, common_name};
use self::hosts::FoundHost;
use super::health;
use crate::base::duration::Span;
use crate::cluster::host::{ClusterConfig, ServiceKind};
use crate::cluster::inventory::address::parse_url;
use crate::cluster::observed::{CauseKind, Observed};
use crate::cluster::url_policy::UrlPolicy;
use crate::connect::RealTransport;
use crate::observe::{Depth, observe};
use crate::session::confirm::confirm_yes_no;
use crate::session::connect::Secrets;
use crate::session::settings::GlobalOptions;
use crate::session::{Context, Exit, Failure};
use crate::ui::paint::Tone;
use crate::ui::prompt::{NoTerminal, Prompt};
use crate::ui::table::{Cell, Column, Table};

/// The time limit for the members to answer.
const BOUND: Span = Span::seconds(10);

#[derive(Clone, Debug, Default, clap::Args)]
pub struct InitArgs {
    /// A client URL, or an SSH host that runs etcd (default: --endpoints or $ETCDCTL_ENDPOINTS, otherwise prompt)
    #[arg(value_name = "URL|HOST")]
    pub from: Option<String>,
    /// Add spare hosts, where etcd is installed but stopped (comma-separated)
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    pub spare: Vec<String>,
    /// Log in as this SSH user (default: from your SSH config)
    #[arg(long, value_name = "NAME")]
    pub ssh_user: Option<String>,
    /// Use this SSH config file instead of your own
    #[arg(long, value_name = "FILE")]
    pub ssh_config: Option<String>,
    /// Skip confirmation (never overwrites a file)
    #[arg(long, short = 'y')]
    pub yes: bool,
}

impl Secrets {
    fn connect(&self, cluster: &ClusterConfig) -> Result<RealTransport, Failure> {
        let (credentials, sudo) = (self.credentials.clone(), self.sudo_password.clone());
        RealTransport::of_cluster(cluster, credentials, sudo).map_err(|error| Failure::of(Exit::Usage, &error))
    }
}

fn refused(why: String) -> Failure {
    Failure::refused("the inventory cannot be made").cause(why).cause("nothing was written")
}

pub async fn run(context: &Context, args: &InitArgs) -> Result<Exit, Failure> {
    let place = write::InventoryFile::of(context, args.yes)?;
    let (mut draft, secrets, host) = start::begin(context, args).await?;
    context.ui.status(Some("asks the cluster for its members"));
    let observed = members(context, args, &mut draft, &secrets, host).await?;
    let policy = UrlPolicy::of(&draft.cluster().map_err(refused)?);
    draft.take_advertised_endpoints(&observed, &policy);
    set_name(context, &mut draft, &observed, &place);
    place.refuse_known(&draft)?;
    context.ui.status(Some("looks at the hosts"));
    let mut found = hosts::find(&mut draft, &secrets, &observed, &args.spare).await?;
    if let Some(user) = ask_for_user(context, args, &found).await? {
        draft.ssh_user = Some(user);
        found = hosts::find(&mut draft, &secrets, &observed, &args.spare).await?;
    }
    context.ui.status(None);
    if args.spare.is_empty() && !args.yes {
        let spares = ask_for_spares(context).await?;
        if !spares.is_empty() {
            let only = Observed::default();
            found.extend(hosts::find(&mut draft, &secrets, &only, &spares).await?);
        }
    }
    draft.hosts = hosts::lines(&found, &draft.units, &policy);
    draft.cluster().map_err(refused)?;
    show(context, &found);
    let text = place.text(&draft)?;
    context.ui.data(&format!("\n{text}"));
    confirm_yes_no(context, place.question(&draft), Vec::new(), args.yes, "nothing was written").await?;
    place.write(&draft)?;
    context.ui.say(&format!("{} is written.\n", place.file.display()));
    show_health(context, &place, &draft).await
}

/// The members. If none answers, tries again with certificates from a host, then through ssh.
async fn members(
    context: &Context,
    args: &InitArgs,
    draft: &mut ClusterDraft,
    secrets: &Secrets,
    host: Option<String>,
) -> Result<Observed, Failure> {
    let mut observed = look(draft, secrets).await?;
    let is_https = draft.endpoints.iter().any(|url| url.starts_with("https:"));
    let of_url = || Some(parse_url(draft.endpoints.first()?)?.host);
    if !observed.member_list_known
        && is_https
        && draft.tls.cert.is_none()
        && let Some(host) = host.or_else(of_url)
        && borrow::certificates(context, args, draft, secrets, &host).await?
    {
        observed = look(draft, secrets).await?;
    }
    let is_closed = |kind: CauseKind| matches!(kind, CauseKind::Connect | CauseKind::Timeout);
    let mut causes = observed.members.iter().filter_map(|seen| seen.cause.as_ref());
    if !observed.member_list_known && causes.clone().all(|cause| is_closed(cause.kind)) {
        let through = ClusterDraft { through_ssh: true, ..draft.clone() };
        let again = look(&through, secrets).await?;
        if again.member_list_known {
            *draft = through;
            return Ok(again);
        }
    }
    if observed.member_list_known {
        return Ok(observed);
    }
    let why = causes.next().map_or("no answer", |cause| cause.message.as_str());
    let failure = Failure::refused(format!("no member answers at {}", draft.endpoints.join(", ")))
        .cause(why)
        .cause("nothing was written");
    Err(if is_https {
        failure.hint("name the certificates that etcdctl uses: --cacert FILE --cert FILE --key FILE")
    } else {
        failure.hint("name another member: etcdops init http://HOST:2379, or a host that runs etcd: etcdops init HOST")
    })
}

async fn look(draft: &ClusterDraft, secrets: &Secrets) -> Result<Observed, Failure> {
    let cluster = draft.cluster().map_err(refused)?;
    let transport = secrets.connect(&cluster)?;
    Ok(observe(&cluster, &transport, BOUND, Depth::Brief).await)
}

/// Names the cluster after its members, unless `--cluster` is given.
fn set_name(context: &Context, draft: &mut ClusterDraft, observed: &Observed, place: &write::InventoryFile) {
    let members = observed.members.iter().filter_map(|seen| seen.member.as_ref());
    if context.global.cluster.is_none() {
        let names: Vec<String> = members.map(|member| member.name.clone()).collect();
        let found = draft.discovery.as_ref().and_then(|found| found.name.clone());
        let name = found.or_else(|| common_name(&names)).unwrap_or_else(|| "etcd".to_owned());
        draft.name = place.free_name(name);
    }
}

/// The typed words. Without a terminal nothing is asked, and the answer is empty.
fn typed(answer: Result<Option<String>, NoTerminal>) -> Result<String, Failure> {
    match answer {
        Ok(Some(typed)) => Ok(typed.trim().to_owned()),
        Ok(None) => Err(Failure::new(Exit::Declined, "declined; nothing was written")),
        Err(NoTerminal) => Ok(String::new()),
    }
}

/// Asks for another ssh user if every host denied access.
async fn ask_for_user(context: &Context, args: &InitArgs, found: &[FoundHost]) -> Result<Option<String>, Failure> {
    let denied = |found: &FoundHost| found.ssh.as_ref().is_err_and(|error| error.message.contains("ermission denied"));
    if args.yes || args.ssh_user.is_some() || !found.iter().all(denied) {
        return Ok(None);
    }
    context.ui.status(None);
    let question = "\nThe hosts do not let you in. ssh user there (Enter: leave it): ";
    let user = typed(Prompt::new(&context.ui).text(question).await)?;
    Ok(Some(user).filter(|user| !user.is_empty()))
}

async fn ask_for_spares(context: &Context) -> Result<Vec<String>, Failure> {
    let question = "\nSpare hosts, for later members (names; Enter: none): ";
    let typed = typed(Prompt::new(&context.ui).text(question).await)?;
    let words = typed.split([' ', ',']).filter(|word| !word.is_empty());
    Ok(words.map(str::to_owned).collect())
}

/// What was found, and what was not.
fn show(context: &Context, found: &[FoundHost]) {
    let mut table = Table::new([
        Column::Name("HOST"),
        Column::Name("MEMBER"),
        Column::Name("SSH"),
        Column::Name("UNIT"),
        Column::Name("DATA DIRECTORY"),
        Column::Name("VERSION"),
        Column::Name("CERT UNTIL"),
    ]);
    for one in found {
        let service = one.service.as_deref();
        let runs = service.filter(|service| service.exists).map(|service| match service.kind {
            ServiceKind::StaticPod => "static pod".to_owned(),
            _ => service.unit_file.as_deref().map_or_else(
                || "yes".to_owned(),
                |file| {
                    let name = file.rsplit('/').next().unwrap_or(file);
                    name.trim_end_matches(".service").to_owned()
                },
            ),
        });
        let member = one.member.as_ref().map_or("(none yet)", |member| member.name.as_str());
        let version = service.and_then(|service| service.version);
        table.row([
            Cell::new(&one.name),
            Cell::new(member),
            match &one.ssh {
                Ok(_) => Cell::toned("yes", Tone::Good),
                Err(_) => Cell::toned("no", Tone::Bad),
            },
            runs.map_or_else(|| Cell::toned("?", Tone::Warning), Cell::new),
            Cell::new(service.and_then(|service| service.data_dir.clone()).unwrap_or_default()),
            Cell::new(version.map_or_else(String::new, |version| version.to_string())),
            Cell::new(one.certificate.map_or_else(String::new, |until| until.strftime("%Y-%m-%d").to_string())),
        ]);
    }
    let ui = &context.ui;
    ui.say(&format!("\n{}", table.render(ui.paint_talk(), ui.screen.talk_columns)));
    // sudo mostly refuses on all hosts for the same reason.
    let no_sudo: Vec<&str> = found.iter().filter(|one| one.no_sudo.is_some()).map(|one| one.name.as_str()).collect();
    if let Some(error) = found.iter().find_map(|one| one.no_sudo.as_ref()) {
        ui.warn(&format!("{}: ssh works, and sudo does not: {}", no_sudo.join(", "), error.message));
    }
    for one in found {
        if let Err(error) = &one.ssh {
            ui.warn(&format!("{}: ssh does not reach it: {}", one.name, error.message));
            if let Some(hint) = error.remedy() {
                ui.hint(&hint);
            }
        }
    }
}

/// The first look with the new inventory.
async fn show_health(context: &Context, place: &write::InventoryFile, draft: &ClusterDraft) -> Result<Exit, Failure> {
    let global = GlobalOptions {
        config: place.is_named.then(|| place.file.clone()),
        cluster: place.has_others().then(|| draft.name.clone()),
        output: context.global.output,
        color: context.global.color,
        quiet: context.global.quiet,
        verbose: context.global.verbose,
        subcommands: context.global.subcommands.clone(),
        ..GlobalOptions::default()
    };
    health::run(&Context::new(global), &health::HealthArgs::default()).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_that_is_cancelled_ends_the_command() {
        assert_eq!(typed(Ok(None)).unwrap_err().exit, Exit::Declined);
        assert_eq!(typed(Ok(Some(" etcd-4 ".to_owned()))), Ok("etcd-4".to_owned()));
        assert_eq!(typed(Err(NoTerminal)), Ok(String::new()));
    }
}
