//! Resolves a command's settings. The cluster is selected first. Values then come from flags, `ETCDOPS_*`, `ETCDCTL_*`,
//! the inventory and the defaults, in that order of precedence.

use std::path::{Path, PathBuf};

use super::connection::statefulset;
use super::failure::NoCluster;
use super::{Context, Failure};
use crate::base::duration::Span;
use crate::base::yaml::Diagnostic;
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::{ClusterEntry, Discovery, Inventory, Origin, Origins};
use crate::cluster::upgrade::WantedVersion;
use crate::cluster::url_policy::UrlPolicy;
use crate::procedures::backup::store;
use crate::ui::cluster_flags::ClusterFlags;
use crate::ui::screen::ColorWhen;
use crate::ui::{Format, OutputOptions};

/// Flags that every command has.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Connection")]
pub struct GlobalOptions {
    /// Read this inventory (default: etcdops.yaml in the current directory, ~/.config/etcdops or /etc/etcdops)
    #[arg(long, global = true, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// Select a cluster from the inventory
    #[arg(long, global = true, value_name = "NAME")]
    pub cluster: Option<String>,

    /// Connect to these client URLs (comma-separated)
    #[arg(long, global = true, value_name = "URLS", value_delimiter = ',')]
    pub endpoints: Vec<String>,

    /// Discover endpoints from DNS SRV records
    #[arg(long, global = true, value_name = "DOMAIN")]
    pub discovery_srv: Option<String>,

    /// Use this suffix in the SRV service name
    #[arg(long, global = true, value_name = "NAME")]
    pub discovery_srv_name: Option<String>,

    /// Verify servers with this CA bundle
    #[arg(long, global = true, value_name = "FILE", help_heading = "Credentials")]
    pub cacert: Option<PathBuf>,

    /// Expect this name in the certificate of the endpoints
    #[arg(long, global = true, value_name = "NAME", help_heading = "Credentials")]
    pub tls_server_name: Option<String>,

    /// Authenticate with this client certificate
    #[arg(long, global = true, value_name = "FILE", help_heading = "Credentials")]
    pub cert: Option<PathBuf>,

    /// Use this key for the client certificate
    #[arg(long, global = true, value_name = "FILE", help_heading = "Credentials")]
    pub key: Option<PathBuf>,

    /// Authenticate as this etcd user. Prompts for the password unless a file or variable provides it
    #[arg(long, global = true, value_name = "NAME", help_heading = "Credentials")]
    pub user: Option<String>,

    /// Read the etcd password from FILE (mode 600)
    #[arg(long, global = true, value_name = "FILE", help_heading = "Credentials")]
    pub password_file: Option<PathBuf>,

    /// Decrypt backups with this age or SSH private key (mode 600)
    #[arg(long, global = true, value_name = "FILE", help_heading = "Credentials")]
    pub identity: Option<PathBuf>,

    /// Prompt for the sudo password at the start
    #[arg(short = 'K', long, global = true, help_heading = "Credentials")]
    pub ask_sudo_password: bool,

    /// Never use SSH (read-only commands and backup)
    #[arg(long, global = true)]
    pub no_ssh: bool,

    /// Skip the hooks of the inventory
    #[arg(long, global = true)]
    pub no_hooks: bool,

    /// Limit a whole read-only command (default: 10s), or each etcd request of any other command (default: 5s)
    #[arg(long, global = true, value_name = "DURATION")]
    pub timeout: Option<Span>,

    /// Print results as table or json. health also supports nagios and prometheus, and backups get supports yaml
    #[arg(short, long, global = true, value_name = "FORMAT", value_enum, default_value_t)]
    #[arg(hide_possible_values = true, help_heading = "Output")]
    pub output: Format,

    /// Use color: auto, always or never
    #[arg(long, global = true, value_name = "WHEN", value_enum, default_value_t)]
    #[arg(hide_possible_values = true, help_heading = "Output")]
    pub color: ColorWhen,

    /// Print only results, warnings and errors
    #[arg(short, long, global = true, conflicts_with = "verbose", help_heading = "Output")]
    pub quiet: bool,

    /// Show every step and more detail (-vv for more)
    #[arg(short, long, global = true, action = clap::ArgAction::Count, help_heading = "Output")]
    pub verbose: u8,

    /// The name of this command, such as `certs renew`, which `cli` fills in after parsing.
    #[arg(skip)]
    pub command: String,
}

impl GlobalOptions {
    /// The amount and form of output.
    pub fn output_options(&self) -> OutputOptions {
        OutputOptions { format: self.output, color: self.color, quiet: self.quiet, verbose: self.verbose }
    }

    /// The flags that selected this cluster and its connection, in the form for suggested commands.
    pub fn cluster_flags(&self) -> ClusterFlags {
        let access = [self.inventory_args(), self.credential_args()].concat();
        ClusterFlags { all: self.connection_args(), access, is_statefulset: false }
    }

    /// The given flags that select the inventory, the cluster and the credentials.
    pub(super) fn connection_args(&self) -> Vec<String> {
        [self.inventory_args(), self.cluster_args(), self.credential_args()].concat()
    }

    fn inventory_args(&self) -> Vec<String> {
        format_given_flags([("--config", format_path(self.config.as_deref()))])
    }

    fn cluster_args(&self) -> Vec<String> {
        let endpoints = (!self.endpoints.is_empty()).then(|| self.endpoints.join(","));
        format_given_flags([
            ("--cluster", self.cluster.clone()),
            ("--endpoints", endpoints),
            ("--discovery-srv", self.discovery_srv.clone()),
            ("--discovery-srv-name", self.discovery_srv_name.clone()),
        ])
    }

    fn credential_args(&self) -> Vec<String> {
        format_given_flags([
            ("--cacert", format_path(self.cacert.as_deref())),
            ("--tls-server-name", self.tls_server_name.clone()),
            ("--cert", format_path(self.cert.as_deref())),
            ("--key", format_path(self.key.as_deref())),
            ("--user", self.user.clone()),
            ("--password-file", format_path(self.password_file.as_deref())),
            ("--identity", format_path(self.identity.as_deref())),
        ])
    }
}

fn format_given_flags(flags: impl IntoIterator<Item = (&'static str, Option<String>)>) -> Vec<String> {
    let given = flags.into_iter().filter_map(|(flag, value)| Some([flag.to_owned(), value?]));
    given.flatten().collect()
}

fn format_path(path: Option<&Path>) -> Option<String> {
    Some(path?.to_string_lossy().into_owned())
}

/// The default time limit of read-only commands.
pub const DEFAULT_QUERY_TIMEOUT: Span = Span::seconds(10);
/// The directory in the backup store for backups that belong to no cluster.
const STANDALONE: &str = "standalone";

mod choose;
pub mod control_plane;
mod credentials;
mod discovery;
mod env_precedence;
mod hooks;
mod inventory_trust;
pub(crate) mod lost_hosts;
mod overrides;
mod process_env;
mod team_runbooks;

use choose::SelectedCluster;
pub(crate) use choose::load_other_inventories;
pub use choose::{LoadedInventory, load_inventory};
pub use credentials::PasswordSource;
use discovery::EndpointUse;
pub use hooks::find_hooks;
pub use process_env::{Environment, ProcessEnv};
pub use team_runbooks::{TeamDirectory, find_team_directory};

/// The settings of one cluster, merged from flags, the environment, the inventory and DNS.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    pub cluster: ClusterConfig,
    /// The source of each value of the cluster.
    pub origins: Origins,
    /// The path of the inventory, or `None` if the cluster does not come from one.
    pub file: Option<String>,
    /// The hosts come from an inventory or from this control-plane node. Otherwise they are guessed from endpoints.
    pub knows_hosts: bool,
    /// `--timeout` or its variable.
    pub timeout: Option<Span>,
    pub password: PasswordSource,
    /// The directory that `runbooks:` names.
    pub team_runbooks: Option<TeamDirectory>,
    /// The errors under `hooks:`, which must not block a recovery.
    pub hook_problems: Vec<Diagnostic>,
    /// The number of finished runs that are kept.
    pub keep_runs: u32,
    /// The codes of problems that raise no alert.
    pub ignored: Vec<crate::cluster::problem_code::Code>,
    /// The number of members that the inventory declares.
    pub want_members: Option<u32>,
    /// The version that the inventory declares.
    pub want_version: Option<WantedVersion>,
    /// Notes for the operator.
    pub notes: Vec<String>,
    /// About the inventory entry, and about a failed SRV lookup.
    pub warnings: Vec<String>,
}

impl Settings {
    /// Whether a flag or a variable replaces the inventory's etcd user, which scheduled backups use by default.
    pub fn overrides_etcd_user(&self) -> bool {
        let key = if self.cluster.auth.user.is_some() { "auth.user" } else { "tls.cert" };
        self.file.is_some() && matches!(self.origins.of(key), Origin::Flag(_) | Origin::Environment(_))
    }

    /// Whether no cluster is configured. See [`Context::settings_or_standalone`].
    pub fn is_standalone(&self) -> bool {
        self.cluster.name == STANDALONE && self.cluster.endpoints.is_empty()
    }

    /// The time limit of a whole command that only reads.
    pub fn query_timeout(&self) -> Span {
        self.timeout.unwrap_or(DEFAULT_QUERY_TIMEOUT)
    }
}

/// The flags and environment variables that can override the inventory.
struct Inputs<'a> {
    flags: &'a GlobalOptions,
    variables: &'a Environment,
}

/// Assembles the settings of a command that works on this machine, and prints nothing.
pub async fn resolve(global: &GlobalOptions, process_env: &ProcessEnv) -> Result<Settings, Failure> {
    merge_settings(EndpointUse::Local, global, process_env, &load_inventory(global, process_env)?).await
}

/// Assembles the settings of a command that connects to the cluster, from an inventory that is already loaded.
pub(crate) async fn resolve_with_inventory(
    global: &GlobalOptions,
    process_env: &ProcessEnv,
    loaded: &LoadedInventory,
) -> Result<Settings, Failure> {
    merge_settings(EndpointUse::current_for(&global.command), global, process_env, loaded).await
}

async fn merge_settings(
    endpoint_use: EndpointUse,
    global: &GlobalOptions,
    process_env: &ProcessEnv,
    loaded: &LoadedInventory,
) -> Result<Settings, Failure> {
    let inputs = Inputs { flags: global, variables: &process_env.environment };
    let effective = env_precedence::drop_conflicting_variables(&inputs, loaded)?;
    let process_env = &ProcessEnv { environment: effective.variables, ..process_env.clone() };
    let inputs = &Inputs { flags: global, variables: &process_env.environment };

    let given = overrides::find_endpoints(inputs)?;
    let SelectedCluster { mut entry, mut notes } = choose::select_cluster(global, process_env, loaded, given.as_ref())?;
    notes.extend(effective.notes);

    overrides::apply_tls_files(inputs, &mut entry)?;
    notes.extend(overrides::describe_ignored_variables(inputs, &entry.config.tls));
    if let Some((path, origin)) = overrides::find_identity(inputs) {
        entry.config.backups.encrypt.identity = Some(path);
        entry.origins.set("backups.encrypt.identity", origin);
    }
    if let Some(given) = given {
        given.apply(&mut entry)?;
    }
    overrides::apply_discovery_name(inputs, &mut entry)?;

    let timeout = overrides::find_timeout(inputs)?;
    if let Some((span, origin)) = &timeout {
        entry.config.call_timeout = *span;
        entry.origins.set("timeout", origin.clone());
    }
    let timeout = timeout.map(|(span, _)| span);

    let lookup = Box::pin(discovery::discover_endpoints(&mut entry, process_env, timeout, endpoint_use)).await?;
    notes.extend(lookup.note);
    let password = credentials::resolve_password_source(inputs, &mut entry)?;

    entry.config.backups.store.get_or_insert_with(|| process_env.backups.clone());
    store::register(&entry.config);

    Ok(Settings {
        team_runbooks: TeamDirectory::of_cluster(&entry, &process_env.environment),
        hook_problems: entry.hook_problems,
        knows_hosts: !entry.file.is_empty() || !entry.listed.is_empty(),
        file: (!entry.file.is_empty()).then_some(entry.file),
        keep_runs: entry.keep_runs,
        ignored: entry.ignored,
        want_members: entry.want_members,
        want_version: entry.want_version,
        cluster: entry.config,
        origins: entry.origins,
        timeout,
        password,
        notes,
        warnings: entry.warnings.into_iter().chain(lookup.warning).collect(),
    })
}

impl Context {
    /// The settings of this command. Prints their notes.
    pub async fn settings(&self) -> Result<Settings, Failure> {
        let mut settings = self.settings_without_pods().await?;
        statefulset::refuse_host_command(&self.global.command, &settings.cluster)?;
        Box::pin(statefulset::load_pods_and_secrets(&mut settings)).await?;
        Ok(settings)
    }

    /// Like [`Self::settings_without_pods`], with the last known endpoints or none. Backups stay usable while
    /// Kubernetes or DNS is down.
    pub async fn local_settings(&self) -> Result<Settings, Failure> {
        Box::pin(self.load_settings(EndpointUse::Local)).await
    }

    /// Like [`Self::local_settings`], but prints nothing, because the command loads its settings again.
    pub(crate) async fn quiet_local_settings(&self) -> Result<Settings, Failure> {
        let process_env = self.process_env();
        match &self.fleet {
            Some(loaded) => Box::pin(merge_settings(EndpointUse::Local, &self.global, &process_env, loaded)).await,
            None => Box::pin(resolve(&self.global, &process_env)).await,
        }
    }

    /// Like [`Self::settings`], without the pods of a StatefulSet.
    pub async fn settings_without_pods(&self) -> Result<Settings, Failure> {
        Box::pin(self.load_settings(EndpointUse::current_for(&self.global.command))).await
    }

    async fn load_settings(&self, endpoint_use: EndpointUse) -> Result<Settings, Failure> {
        let process_env = self.process_env();
        if let Some(loaded) = &self.fleet {
            let settings = merge_settings(endpoint_use, &self.global, &process_env, loaded).await?;
            self.ui.select_cluster(&settings.cluster);
            self.show_warnings(&settings);
            return Ok(settings);
        }

        let loaded = load_inventory(&self.global, &process_env)?;
        let settings = merge_settings(endpoint_use, &self.global, &process_env, &loaded).await?;
        self.ui.select_cluster(&settings.cluster);
        if let Some(warning) = loaded.describe_invalid_entries() {
            self.ui.warn(&warning);
        }
        self.show_notes_and_warnings(&settings);
        super::backups::other_stores::warn_of_hidden_inventory(self, &settings);
        Ok(settings)
    }

    /// Prints the notes and the warnings of the settings.
    pub(crate) fn show_notes_and_warnings(&self, settings: &Settings) {
        for note in &settings.notes {
            self.ui.info(note);
        }
        self.show_warnings(settings);
    }

    fn show_warnings(&self, settings: &Settings) {
        for warning in &settings.warnings {
            self.ui.warn(warning);
        }
    }

    /// Like [`Self::settings`], for a command that works on a file. If no cluster is configured, the result has only a
    /// backup store.
    pub async fn settings_or_standalone(&self) -> Result<Settings, Failure> {
        match self.local_settings().await {
            Err(failure) if failure.no_cluster == Some(NoCluster::NoneConfigured) => {
                let mut cluster = ClusterConfig { name: STANDALONE.to_owned(), ..ClusterConfig::default() };
                cluster.backups.store = Some(self.process_env().backups);
                cluster.backups.encrypt.identity = self.given_identity();
                store::register(&cluster);
                Ok(Settings { cluster, ..Settings::default() })
            }
            configured => configured,
        }
    }

    /// The settings for the cluster in a run's plan, unless flags select another connection to it. SSH, sudo,
    /// credentials and the backup store come from this machine's current inventory.
    pub async fn settings_for_run(&self, cluster: &ClusterConfig) -> Result<Settings, Failure> {
        let process_env = self.process_env();
        let loaded = load_inventory(&self.global, &process_env)?;

        let mut global = self.global.clone();
        if global.cluster.is_none() && global.endpoints.is_empty() && global.discovery_srv.is_none() {
            let is_this_node = || {
                let has_name = loaded.file.is_none() && cluster.name == control_plane::NAME;
                has_name && matches!(process_env.find_control_plane(), Ok(Some(_)))
            };
            if loaded.inventory.names().contains(&cluster.name.as_str()) || is_this_node() {
                global.cluster = Some(cluster.name.clone());
            } else {
                global.endpoints.clone_from(&cluster.endpoints);
            }
        }

        let mut settings = resolve_with_inventory(&global, &process_env, &loaded).await?;
        self.show_warnings(&settings);
        self.ui.select_cluster(&settings.cluster);

        let describe = |cluster: &ClusterConfig| cluster.statefulset.as_ref().map(ToString::to_string);
        if describe(cluster) != describe(&settings.cluster) {
            let planned = describe(cluster).map_or_else(|| "hosts".to_owned(), |set| format!("the StatefulSet {set}"));
            return Err(Failure::refused(format!("cannot find the cluster of this plan: it was made for {planned}"))
                .cause("nothing was changed")
                .hint(format!("use an inventory with the same `kubernetes:` for {}", cluster.name)));
        }

        Box::pin(statefulset::load_pods_and_secrets(&mut settings)).await?;
        super::bastion::local_pki::enable_planned_tls(&mut settings.cluster, cluster);
        settings.cluster = apply_local_access(cluster, &settings.cluster);
        Ok(settings)
    }

    /// The private key for backups that a flag or a variable names.
    pub fn given_identity(&self) -> Option<PathBuf> {
        let variables = &self.process_env().environment;
        overrides::find_identity(&Inputs { flags: &self.global, variables }).map(|(path, _)| path)
    }

    pub fn process_env(&self) -> ProcessEnv {
        ProcessEnv::detect(self.ui.screen.color_stderr, self.ui.screen.stderr_columns)
    }
}

/// Applies the local inventory's connection settings to a plan's cluster. The inventory may have been corrected since,
/// or the plan may come from another machine.
fn apply_local_access(planned: &ClusterConfig, own: &ClusterConfig) -> ClusterConfig {
    // A kubeconfig can run commands, so a plan never chooses it.
    let mut cluster = ClusterConfig { statefulset: own.statefulset.clone(), ..planned.clone() };
    // The hooks of the plan are among its steps. Any further run gets those of the inventory.
    cluster.hooks.clone_from(&own.hooks);
    // The binaries in `tools` and the `clients` commands run on this machine.
    cluster.tools.clone_from(&own.tools);
    if planned.name != own.name {
        cluster.clients = None;
        let policy = UrlPolicy::of(&ClusterConfig { hosts: Vec::new(), ..planned.clone() });
        drop_unaccepted_host_urls(&mut cluster, &policy);
        return cluster;
    }

    let policy = UrlPolicy::of(own);
    drop_unaccepted_host_urls(&mut cluster, &policy);
    cluster.endpoints.retain(|url| policy.accepts(url) || own.endpoints.contains(url));
    if cluster.endpoints.is_empty() {
        cluster.endpoints.clone_from(&own.endpoints);
    }

    // A missing inventory command is reported later, if it is needed.
    let _missing_command = cluster.restore_omitted_commands(own);
    cluster.tls = own.tls.clone();
    cluster.auth = own.auth.clone();
    cluster.route = own.route;
    cluster.backups.store.clone_from(&own.backups.store);
    cluster.backups.group.clone_from(&own.backups.group);

    for host in &mut cluster.hosts {
        let Some(own_host) = own.host(&host.name) else { continue };
        host.tls.clone_from(&own_host.tls);
        host.shell.clone_from(&own_host.shell);
        host.elevate = own_host.elevate;
        host.route = own_host.route;
        host.client_url = own_host.client_url.clone().or(host.client_url.take());
        host.peer_url = own_host.peer_url.clone().or(host.peer_url.take());
    }
    cluster
}

/// A plan also stores client URLs that members advertised. They must not count as configured by the operator.
fn drop_unaccepted_host_urls(cluster: &mut ClusterConfig, policy: &UrlPolicy) {
    for host in &mut cluster.hosts {
        host.client_url.take_if(|url| !policy.accepts(url));
    }
}

#[cfg(test)]
mod tests;
