//! Builds a command's transport from its certificates, credentials and hosts.

use std::slice;
use std::time::Instant;

use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::secret::{Secret, SecretSource, lookup, register};
use crate::cluster::description::Preferences;
use crate::cluster::host::{ClusterConfig, Credentials, Host};
use crate::cluster::inventory::{DEFAULT_KEEP_RUNS, Origin};
use crate::connect::RealTransport;
use crate::session::bastion::dirs;
use crate::session::last_known::remembered::read_last_record;
use crate::session::settings::{PasswordSource, Settings};
use crate::session::{Context, Exit, Failure};
use crate::transport::host::login::Logins;
use crate::transport::tls::TlsError;
use crate::ui::prompt::Prompt;

/// The credentials for etcd, and the logins to the hosts.
pub(crate) struct Secrets {
    pub(crate) credentials: Option<Credentials>,
    pub(crate) logins: Logins,
}

fn tls_failure(error: &TlsError) -> Failure {
    Failure::from_error(Exit::Usage, error).hint(Hint::when("to see where this path is set", etcdops("config show")))
}

fn attach_records(transport: Result<RealTransport, TlsError>) -> Result<RealTransport, Failure> {
    Ok(transport.map_err(|error| tls_failure(&error))?.with_records(dirs::records()).with_ca_keys(dirs::ca_keys()))
}

fn read_preferences(settings: &Settings) -> Preferences {
    Preferences {
        want_members: settings.want_members,
        want_version: settings.want_version,
        ignored: settings.ignored.iter().map(ToString::to_string).collect(),
        keep_runs: (settings.keep_runs != DEFAULT_KEEP_RUNS).then_some(settings.keep_runs),
    }
}

impl Context {
    /// The settings of this command, and the transport to their cluster.
    pub(crate) async fn load_and_connect(&self) -> Result<(Settings, RealTransport), Failure> {
        let settings = self.settings().await?;
        let transport = self.connect(&settings).await?;
        Ok((settings, transport))
    }

    /// Like `load_and_connect`, but also returns what remains of a read-only command's timeout after endpoint
    /// discovery.
    pub(crate) async fn load_and_connect_timed(&self) -> Result<(Settings, RealTransport, Span), Failure> {
        let started = Instant::now();
        let settings = self.settings().await?;
        // Measure before prompting, so that typing a password does not count toward the timeout.
        let remaining = Span(settings.query_timeout().0.saturating_sub(started.elapsed()));
        let transport = self.connect(&settings).await?;
        Ok((settings, transport, remaining))
    }

    /// Makes the transport of a command; asks for the passwords that are needed and not given. Connects nothing yet.
    pub async fn connect(&self, settings: &Settings) -> Result<RealTransport, Failure> {
        let transport = if self.global.no_ssh {
            RealTransport::new(&settings.cluster, self.load_credentials(settings).await?, None)
        } else {
            let Secrets { credentials, logins } = self.load_secrets(settings).await?;
            RealTransport::of_cluster(&settings.cluster, credentials, &logins)
        };
        let transport = attach_records(transport)?
            .with_inventory(read_preferences(settings), settings.knows_hosts)
            .with_spare_hosts(self.list_skipped_spares(&settings.cluster))
            .or_simulated(self.simulation.clone())
            .with_etcd2_gate(self.etcd2_gate.clone());
        super::statefulset::check_forwards(settings, &transport).await?;
        Ok(transport)
    }

    /// A transport that has no etcd password, for reading the records on the hosts.
    pub(in crate::session) async fn connect_to_hosts(&self, cluster: &ClusterConfig) -> Result<RealTransport, Failure> {
        self.ask_sudo_password(slice::from_ref(&cluster.name)).await?;
        let transport = RealTransport::of_cluster(cluster, None, &self.logins).map_err(|error| tls_failure(&error))?;
        Ok(transport.with_spare_hosts(self.list_skipped_spares(cluster)))
    }

    /// The hosts that had no member at the last check, or else are no endpoints. The transport verifies this guess.
    fn list_skipped_spares(&self, cluster: &ClusterConfig) -> Vec<String> {
        let mut spares: Vec<&Host> = cluster.hosts.iter().filter(|host| self.logins.may_skip(&host.name)).collect();
        if spares.is_empty() {
            return Vec::new();
        }

        let in_use: Vec<&Host> = match read_last_record(&cluster.name) {
            Some(record) => record.members.iter().filter_map(|member| cluster.host_of_member(member)).collect(),
            None => cluster.endpoints.iter().filter_map(|url| cluster.host_of_url(url)).collect(),
        };
        if in_use.is_empty() {
            return Vec::new();
        }

        spares.retain(|host| in_use.iter().all(|used| used.name != host.name));
        spares.into_iter().map(|host| host.name.clone()).collect()
    }

    pub(crate) async fn load_secrets(&self, settings: &Settings) -> Result<Secrets, Failure> {
        let credentials = self.load_credentials(settings).await?;
        self.ask_sudo_password(slice::from_ref(&settings.cluster.name)).await?;
        Ok(Secrets { credentials, logins: self.logins.clone() })
    }

    /// The settings of a command that connects again and again. A password is typed once, and then comes from the
    /// `earlier` settings.
    pub(crate) async fn settings_with_password(&self, earlier: Option<&Settings>) -> Result<Settings, Failure> {
        let mut settings = self.settings().await?;
        if settings.password != PasswordSource::Ask {
            return Ok(settings);
        }

        if let Some(earlier) = earlier.filter(|earlier| earlier.cluster.auth.user == settings.cluster.auth.user) {
            settings.password = earlier.password.clone();
        } else if let Some(credentials) = self.load_credentials(&settings).await? {
            settings.password = PasswordSource::Known(credentials.password, Origin::Default);
        }
        Ok(settings)
    }

    async fn load_credentials(&self, settings: &Settings) -> Result<Option<Credentials>, Failure> {
        if self.skips_password {
            return Ok(None);
        }
        if self.fleet.is_some() && settings.password == PasswordSource::Ask {
            return Err(Failure::refused("cannot prompt for the etcd password with --all")
                .hint("set `auth.password_file` in the inventory"));
        }
        let ask = async |question: &str| self.ask_secret(question).await;
        settings.credentials(ask).await
    }

    /// With `-K`, prompts before sudo does. The question names the clusters that get the password.
    pub(in crate::session) async fn ask_sudo_password(&self, clusters: &[String]) -> Result<(), Failure> {
        let logins: Vec<Logins> = clusters.iter().map(|cluster| self.logins.for_cluster(cluster)).collect();
        if !self.global.ask_sudo_password || logins.iter().all(Logins::was_given_sudo_password) {
            return Ok(());
        }

        let place = if let [only] = clusters { only } else { "all clusters" };
        let question = format!("Password of sudo on the hosts of {place}");
        let password = self.ask_secret(&question).await.ok_or_else(|| {
            Failure::refused("cannot prompt for the sudo password (-K): no terminal or no input")
                .hint("run the command in a terminal, or configure passwordless sudo")
        })?;
        for of_cluster in logins {
            of_cluster.offer_sudo_password(password.clone());
        }
        Ok(())
    }

    /// Prompts for a secret, and caches it for later prompts with the same question.
    pub(in crate::session) async fn ask_secret(&self, question: &str) -> Option<Secret<String>> {
        let source = SecretSource::Prompt(question.to_owned());
        if let Some(typed) = lookup(&source) {
            return Some(typed);
        }
        if self.fleet.is_some() {
            return None;
        }
        let typed = Prompt::new(&self.ui).ask_password(question).await.ok().flatten()?;
        if !typed.expose().is_empty() {
            register(Some(source), &typed);
        }
        Some(typed)
    }
}
