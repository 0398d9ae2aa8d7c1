//! `add-member`, `remove-member`, `replace-member`, `promote-member`, `update-member`: run the runbooks of the same names.

mod statefulset;

use serde_json::json;

use crate::base::hint::{Hint, etcdops};
use crate::cluster::member::Member;
use crate::cluster::member_lookup;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::connect::RealTransport;
use crate::observe;
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::op::{CallError, Fault, Observation, Query};
use crate::procedures::health::unfenced;
use crate::session::act::{non_empty_parameters, plan_and_run_on};
use crate::session::input::act_options::old_data_to::OldDataOptions;
use crate::session::input::act_options::{ActOptions, Parameters};
use crate::session::input::choose;
use crate::session::inventory_change::new_host;
use crate::session::inventory_change::new_host::NewHost;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure, runs};
use crate::ui::prompt::Prompt;

const HOST_QUESTION: &str = "Host for the new member";

/// The additional options of commands that take a backup first.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct ChangeOptions {
    /// Skip the initial backup
    #[arg(long)]
    pub no_backup: bool,
    /// Update the endpoints in the inventory without asking
    #[arg(long)]
    pub write_inventory: bool,
    #[command(flatten)]
    pub act: ActOptions,
}

#[derive(Clone, Debug, clap::Args)]
pub struct AddMemberArgs {
    /// Inventory host where etcd is installed but stopped (default: prompt)
    #[arg(value_name = "HOST")]
    pub host: Option<String>,
    #[command(flatten)]
    pub old_data: OldDataOptions,
    #[command(flatten)]
    pub change: ChangeOptions,
}

#[derive(Clone, Debug, clap::Args)]
pub struct RemoveArgs {
    /// Name, host or ID of the member to remove (default: prompt)
    #[arg(value_name = "MEMBER")]
    pub member: Option<String>,
    #[command(flatten)]
    pub change: ChangeOptions,
}

#[derive(Clone, Debug, clap::Args)]
pub struct ReplaceMemberArgs {
    /// Name, host or ID of the member to replace (default: prompt)
    #[arg(value_name = "MEMBER")]
    pub member: Option<String>,
    /// Put the new member on HOST (default: the same host)
    #[arg(long, value_name = "HOST")]
    pub host: Option<String>,
    #[command(flatten)]
    pub old_data: OldDataOptions,
    #[command(flatten)]
    pub change: ChangeOptions,
}

#[derive(Clone, Debug, clap::Args)]
pub struct PromoteArgs {
    /// Name, host or ID of the learner (default: the only learner)
    #[arg(value_name = "MEMBER")]
    pub member: Option<String>,
    #[command(flatten)]
    pub change: ChangeOptions,
}

#[derive(Clone, Debug, clap::Args)]
pub struct UpdateArgs {
    /// Name, host or ID of the member to update (default: prompt)
    #[arg(value_name = "MEMBER")]
    pub member: Option<String>,
    /// Set this peer URL
    #[arg(long, value_name = "URL")]
    pub peer_url: String,
    #[command(flatten)]
    pub change: ChangeOptions,
}

pub async fn add(context: &Context, args: &AddMemberArgs) -> Result<Exit, Failure> {
    let mut parameters = args.old_data.parameters();
    let mut cluster = ConnectedCluster::of(context, &args.change).await?;
    let host = match &args.host {
        Some(host) => host.clone(),
        None => cluster.choose_free_host().await?,
    };
    if cluster.settings.cluster.host(&host).is_none() && new_host::can_offer(&cluster.settings, &args.change.act) {
        let members: Vec<Member> =
            cluster.members().await.members.into_iter().filter_map(|state| state.member).collect();
        if new_host::offer_to_add(context, &cluster.settings, &host, &members).await? == NewHost::Added {
            cluster = ConnectedCluster::of(context, &args.change).await?;
        }
    }
    parameters.extend(non_empty_parameters([("host", json!(host))]));
    cluster.change("add-member", parameters).await
}

pub async fn remove(context: &Context, args: &RemoveArgs) -> Result<Exit, Failure> {
    let cluster = ConnectedCluster::of(context, &args.change).await?;
    let member = cluster.member_or_ask(args.member.as_ref(), "Member to remove", |_| true).await?;
    cluster.change("remove-member", non_empty_parameters([("member", json!(member))])).await
}

pub async fn replace(context: &Context, args: &ReplaceMemberArgs) -> Result<Exit, Failure> {
    let mut parameters = args.old_data.parameters();
    let cluster = ConnectedCluster::of(context, &args.change).await?;
    if let Some(set) = &cluster.settings.cluster.statefulset {
        return Box::pin(statefulset::print_replacement(&cluster, args, set)).await;
    }
    let member = cluster.member_or_ask(args.member.as_ref(), "Member to replace", |_| true).await?;
    let host = match &args.host {
        None => cluster.choose_other_host(&member).await?,
        host => host.clone(),
    };
    parameters.extend(non_empty_parameters([("member", json!(member)), ("host", json!(host))]));
    cluster.change("replace-member", parameters).await
}

pub async fn promote(context: &Context, args: &PromoteArgs) -> Result<Exit, Failure> {
    let cluster = ConnectedCluster::of(context, &args.change).await?;
    let learner = |state: &MemberState| state.member.as_ref().is_some_and(|member| member.learner);
    let named = args.member.as_ref();
    let has_no_learner = |observed: &Observed| observed.member_list_known && !observed.members.iter().any(learner);
    if named.is_none() && has_no_learner(&cluster.members().await) {
        return Err(Failure::usage("nothing to promote: no member is a learner").hint(etcdops("members")));
    }
    let member = cluster.member_or_ask(named, "Learner to promote", learner).await?;
    cluster.change("promote-member", non_empty_parameters([("member", json!(member))])).await
}

pub async fn update(context: &Context, args: &UpdateArgs) -> Result<Exit, Failure> {
    let cluster = ConnectedCluster::of(context, &args.change).await?;
    let member = cluster.member_or_ask(args.member.as_ref(), "Member to update", |_| true).await?;
    let parameters = non_empty_parameters([("member", json!(member)), ("peer_url", json!(args.peer_url))]);
    cluster.change("update-member", parameters).await
}

/// The cluster and the connection to it: passwords are asked for only once.
struct ConnectedCluster<'a> {
    context: &'a Context,
    options: &'a ChangeOptions,
    settings: Settings,
    transport: RealTransport,
}

impl<'a> ConnectedCluster<'a> {
    async fn of(context: &'a Context, options: &'a ChangeOptions) -> Result<Self, Failure> {
        let (settings, transport) = context.load_and_connect().await?;
        Ok(Self { context, options, settings, transport })
    }

    async fn change(&self, runbook: &str, mut parameters: Parameters) -> Result<Exit, Failure> {
        let Self { context, options, settings, transport } = self;
        if options.no_backup {
            parameters.insert("take_backup".to_owned(), json!(false));
        }
        let act = ActOptions { write_inventory: options.write_inventory, ..options.act.clone() };
        plan_and_run_on(context, &act, settings, transport, runbook, &parameters).await?;
        Ok(Exit::Done)
    }

    async fn members(&self) -> Observed {
        choose::observe_members(&self.settings, &self.transport).await
    }

    async fn member_or_ask(
        &self,
        named: Option<&String>,
        question: &str,
        wanted: impl Fn(&MemberState) -> bool,
    ) -> Result<String, Failure> {
        match named {
            Some(named) => Ok(named.clone()),
            None => {
                choose::select_member(self.context, &self.options.act, &self.members().await, question, wanted).await
            }
        }
    }

    /// Asks for another host if the old member's host does not respond or is unknown. `None`: that host can be used, or
    /// no other can be chosen; the plan then has the advice.
    async fn choose_other_host(&self, member: &str) -> Result<Option<String>, Failure> {
        let may_ask = !self.options.act.yes && !self.options.act.is_dry_run();
        let observed = self.members().await;
        let found = member_lookup::find(&observed.members, member).ok().flatten();
        let Some(state) = found.filter(|_| observed.quorum_verified) else {
            return Ok(None);
        };
        let reason = match state.host.as_deref() {
            None => format!("the inventory has no host for {member}"),
            Some(home) if may_ask && state.standing != MemberHealth::Healthy && self.is_unreachable(home).await => {
                format!("{home} is unreachable")
            }
            Some(_) => return Ok(None),
        };
        if may_ask && let Some(chosen) = self.offer_free_host(&observed).await? {
            return Ok(Some(chosen));
        }
        if state.host.is_some() {
            return Ok(None);
        }
        Err(Failure::usage(reason)
            .cause("nothing was changed")
            .hint("choose a host for the new member with --host HOST"))
    }

    async fn is_unreachable(&self, host: &str) -> bool {
        let query = Query::service(host);
        let service = observe::execute_query(&query, &self.settings.cluster, &self.transport, HOST_QUERY_TIMEOUT).await;
        let is_away = |error: &CallError| {
            matches!(error.fault, Fault::Dns | Fault::Connect | Fault::Timeout) && error.is_unreachable()
        };
        matches!(&service, Observation::Failed(error) if is_away(error))
    }

    async fn free_hosts(&self, observed: &Observed) -> Vec<(String, String)> {
        let carries = |name: &str| {
            let there = |state: &MemberState| state.member.is_some() && state.host.as_deref() == Some(name);
            observed.members.iter().any(there)
        };
        let runs = runs::load_known_runs(self.context, &self.settings.cluster, observed, &[], &self.transport).await;
        let dead = unfenced::dead_hosts(&runs);
        let free = self.settings.cluster.hosts.iter().filter(|host| !carries(&host.name) && !dead.contains(&host.name));
        free.map(|host| (host.name.clone(), "spare".to_owned())).collect()
    }

    /// Asks for a host without a member.
    async fn choose_free_host(&self) -> Result<String, Failure> {
        let observed = self.members().await;
        if !observed.member_list_known {
            return Err(choose::no_member_list_error());
        }
        let free = self.free_hosts(&observed).await;
        if free.is_empty() {
            return Err(Failure::usage("cannot add a member: the inventory has no spare host").hint(Hint::repair(
                "add the new host under `hosts:` in the inventory:\nHOST: {peer_url: \"https://HOST:2380\"}",
            )));
        }
        let names: Vec<&str> = free.iter().map(|(name, _)| name.as_str()).collect();
        let missing = Failure::usage("missing argument: HOST")
            .cause(format!("Spare hosts: {}", names.join(", ")))
            .hint(etcdops("add-member").arg(names[0]));
        let place = choose::select_one(self.context, &self.options.act, HOST_QUESTION, &free, missing).await?;
        Ok(free[place].0.clone())
    }

    /// Asks for one of the hosts without a member, if there are any and there is a terminal.
    async fn offer_free_host(&self, observed: &Observed) -> Result<Option<String>, Failure> {
        let free = self.free_hosts(observed).await;
        if free.is_empty() {
            return Ok(None);
        }
        match Prompt::new(&self.context.ui).choose(HOST_QUESTION, &free).await {
            Ok(Some(place)) => Ok(Some(free[place].0.clone())),
            Ok(None) => Err(choose::declined_error()),
            Err(_) => Ok(None),
        }
    }
}
