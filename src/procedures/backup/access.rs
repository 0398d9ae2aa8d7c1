//! Whether the credentials of etcdops can take snapshots, which needs etcd's root role.

use crate::backup_list::BackupList;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::{ClusterConfig, TlsFiles};
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::cluster::tls;
use crate::etcd_files::BackupMethod;
use crate::findings::login::{COMMON_NAME, MissingGrant, grant_root_hint, login_hint};
use crate::findings::problem::{Code, Problem, warning};
use crate::observe::execute_query;
use crate::op::{EtcdResponse, Fault, Query};
use crate::transport::Transport;

/// etcd's refusal of the root role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    /// `None`: the client has no user.
    missing: Option<MissingGrant>,
    user: String,
    /// The host of the member that was queried.
    host: Option<String>,
}

/// The etcd user as which the client certificate logs in.
pub fn read_certificate_user(files: &TlsFiles) -> Option<String> {
    Some(tls::read(files).ok()?.own_certificate()?.subject)
}

/// Asks one voter. `None`: the role is granted, or the cluster has a fault that `health` reports by itself.
pub async fn find_denial(
    cluster: &ClusterConfig,
    observed: &Observed,
    transport: &dyn Transport,
    timeout: Span,
) -> Option<Denial> {
    let can_respond = |state: &&MemberState| {
        let is_learner = state.member.as_ref().is_some_and(|member| member.learner);
        !is_learner && (state.standing == MemberHealth::Healthy || state.denies_access())
    };
    let member = observed.members.iter().find(can_respond)?;

    let query = Query::RootRole { endpoint: member.endpoint.clone() };
    let observation = execute_query(&query, cluster, transport, timeout).await;
    let error = observation.read::<EtcdResponse>().err()?;
    // A rejected login, to etcd or over SSH, has a symptom.
    if error.fault != Fault::Auth || error.symptom.is_some() {
        return None;
    }

    let host = member.host.as_deref().and_then(|name| cluster.host(name));
    let files = host.map_or(&cluster.tls, |host| cluster.tls_for(host));
    let user = cluster.auth.user.clone().or_else(|| read_certificate_user(files));
    Some(Denial {
        missing: error.missing_grant(),
        user: user.unwrap_or_else(|| COMMON_NAME.to_owned()),
        host: member.host.clone(),
    })
}

/// What the backup store shows about the credentials with which backups are taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupHistory {
    /// This account sees no backup. They may be taken on another machine.
    Empty,
    /// The last snapshot is from before authentication was enabled.
    BeforeAuthentication,
    /// Some credentials have taken a snapshot with authentication enabled.
    Authenticated,
}

impl BackupHistory {
    pub fn of(store: &BackupList) -> Self {
        let mut manifests = store.regular().map(|backup| &backup.manifest);
        match manifests.find(|manifest| manifest.how == BackupMethod::Live) {
            None => Self::Empty,
            Some(last) if last.content.auth => Self::Authenticated,
            Some(_) => Self::BeforeAuthentication,
        }
    }
}

impl Denial {
    /// A monitor may have a less privileged user than the timer, so a denial alone is no fault.
    pub fn stops_backups(&self, history: BackupHistory) -> bool {
        match history {
            BackupHistory::Empty => self.missing == Some(MissingGrant::User),
            BackupHistory::BeforeAuthentication => true,
            BackupHistory::Authenticated => false,
        }
    }

    pub fn describe(&self) -> String {
        let user = self.user.escape_debug();
        let reason = match self.missing {
            Some(MissingGrant::User) => format!("The common name of its certificate, {user}, is no etcd user."),
            Some(MissingGrant::Role) => format!("The etcd user {user} lacks the root role."),
            None => "etcd requires a user with the root role.".to_owned(),
        };
        format!("etcdops cannot take snapshots. {reason}")
    }

    pub fn suggest_repair(&self, cluster: &ClusterConfig) -> Hint {
        match self.missing {
            Some(missing) => grant_root_hint(missing, &self.user, cluster, self.host.as_deref()),
            None => login_hint().lines().take(1).collect(),
        }
    }

    pub fn to_problem(&self, cluster: &ClusterConfig) -> Problem {
        let proof = Hint::when("Or, if backups use other credentials, take one with those", etcdops("backup"));
        warning(Code::BackupAccessDenied, self.describe(), self.suggest_repair(cluster).or_at_own_risk(proof))
    }

    /// Whether etcd has accepted the login, so that no password is lost.
    pub fn has_user(&self) -> bool {
        self.missing.is_some()
    }
}
