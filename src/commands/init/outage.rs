//! Gets the member list from the hosts if etcd is down on the host that was named.

use super::ask::Questions;
use super::reach::{Reach, Tried, query_cluster};
use super::refused;
use super::start::{repeat, suggest_backup};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::observed::Observed;
use crate::cluster::url_policy::UrlPolicy;
use crate::procedures::discovery::draft::ClusterDraft;
use crate::procedures::discovery::stored::{self, StoredMembers};
use crate::session::Failure;

impl Reach<'_> {
    /// The members as a running member lists them, or else as the hosts have stored them.
    pub(super) async fn members_during_outage(&mut self, draft: &mut ClusterDraft) -> Result<Observed, Failure> {
        let seed = self.seed.as_ref().ok_or_else(|| Failure::bug("no host was inspected"))?;
        self.context.ui.set_status(Some("Reading the data directories"));
        let stored = Box::pin(stored::find_members(draft, self.secrets, seed)).await?;
        let stored = stored.ok_or_else(|| no_members_error(&seed.host))?;

        let policy = UrlPolicy::of(&draft.cluster().map_err(refused)?);
        draft.take_advertised_endpoints(&stored::with_members(&Observed::default(), &stored.members, draft), &policy);
        let live = match Box::pin(self.take_tls_files(draft)).await? {
            Some(live) => live,
            None => query_cluster(self.context, draft, self.secrets).await?,
        };

        // A host that has lost its data may have bootstrapped a cluster of its own.
        let is_same_cluster = live.cluster_id.zip(stored.cluster_id).is_none_or(|(live, stored)| live == stored);
        if live.member_list_known && is_same_cluster {
            return Ok(live);
        }

        let warning = describe_unverified(&stored, draft);
        self.context.ui.set_status(None);
        self.context.ui.warn(&warning);
        draft.comments.push(warning);
        Ok(stored::with_members(&live, &stored.members, draft))
    }

    /// Takes the TLS files that etcd's settings call for. Returns the members' responses if it has queried them.
    async fn take_tls_files(&mut self, draft: &mut ClusterDraft) -> Result<Option<Observed>, Failure> {
        if !draft.endpoints.iter().any(|url| url.starts_with("https:")) {
            return Ok(None);
        }

        // Defaults cannot be tested now, so they stay.
        let given = draft.cluster().map_err(refused)?.tls;
        let mut tried = Tried::default();
        if given.ca.is_none() && !self.borrow_ca(draft, &mut tried).await? {
            draft.comments.extend(tried.files.take());
        }
        if given.cert.is_some() {
            return Ok(None);
        }

        let mut live = Observed::default();
        self.try_certificates(draft, &mut live, &mut tried).await?;
        let Some(reason) = tried.files else {
            return Ok(draft.tls.cert.is_some().then_some(live));
        };

        let questions = Questions::new(self.context, self.args);
        questions.explain(&reason);
        let Some((cert, key)) = questions.client_certificate().await? else {
            let again = repeat(self.context, self.args, self.args.from.as_deref(), &[]);
            return Err(refused("etcd requires a client certificate".to_owned())
                .cause(reason)
                .hint(again.arg("--cert").placeholder("FILE").arg("--key").placeholder("FILE")));
        };
        draft.tls.cert = Some(cert);
        draft.tls.key = Some(key);
        Ok(None)
    }
}

fn no_members_error(host: &str) -> Failure {
    let create = Hint::when("create a new cluster", etcdops("create-cluster").arg(host)) + " [HOST...]";
    Failure::refused(format!("cannot find the members: etcd does not respond on {host}"))
        .cause(format!("Neither the data directory nor the settings on {host} list any members."))
        .hint(Hint::when("name another member", etcdops("init").placeholder("HOST")).or(suggest_backup()).or(create))
}

/// States where the members come from, and what could not be checked.
fn describe_unverified(stored: &StoredMembers, draft: &ClusterDraft) -> String {
    let mut lines = vec![format!("No member could be queried. The members come from {}.", stored.source)];
    lines.extend(stored.doubts.iter().cloned());
    if stored.auth_enabled && draft.auth.user.is_none() {
        lines.push("Authentication is enabled. Set `auth`, unless a client certificate names the user.".to_owned());
    }

    let has_credentials = draft.tls.is_used() || draft.auth.user.is_some();
    let untested = if has_credentials { "client URLs and credentials" } else { "client URLs" };
    lines.push(format!("The {untested} are untested. Run `etcdops config check` once etcd is up."));
    lines.join("\n")
}
