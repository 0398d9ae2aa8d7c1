//! Every key of the inventory. The reader accepts these and no others, and the schema for editors is made from them.

use serde_json::{Map, Value, json};

use self::Content::{Bool, Choice, Count, Either, List, Mapping, Named, Nothing, Number, Text};
use crate::cluster::hooks::HookPoint;
use crate::cluster::host::{Become, Engine, Route, ServiceKind};

/// A name, the form of its value, and its meaning.
#[derive(Clone, Copy)]
pub(super) struct Key(&'static str, Content, &'static str);

impl Key {
    pub(super) const fn name(self) -> &'static str {
        self.0
    }
}

pub(super) fn has_key(keys: &[Key], name: &str) -> bool {
    keys.iter().any(|key| key.name() == name)
}

#[derive(Clone, Copy)]
enum Content {
    Text,
    /// A whole number, 0 or higher.
    Count,
    Number,
    Bool,
    Nothing,
    Choice(fn() -> Vec<&'static str>),
    List(&'static Content),
    /// The keys of all these tables.
    Mapping(&'static [&'static [Key]]),
    /// A mapping whose keys are names.
    Named(&'static Content),
    Either(&'static [Content]),
}

pub(super) const ROUTES: [(&str, Route); 3] = [("direct", Route::Direct), ("ssh", Route::Ssh), ("auto", Route::Auto)];
pub(super) const BECOME: [(&str, Become); 2] = [("sudo", Become::Sudo), ("none", Become::None)];

pub(super) const FILE: &[Key] = &[
    Key("defaults", Mapping(DEFAULTS), "Settings for every cluster that does not have its own."),
    Key("clusters", Named(&Mapping(&[LOCATION, CLUSTER_ONLY, TEAM, SHARED, CLUSTER_SSH])), "The clusters, by name."),
];

pub(super) const DEFAULTS: &[&[Key]] = &[CLUSTER_ONLY, TEAM, CLUSTER_SSH, SHARED];

/// The sections whose keys are inherited one by one. The keys of the others depend on each other.
pub(super) const MERGED_SECTIONS: [&str; 6] = ["auth", "backups", "hooks", "ssh", "tls", "want"];

/// The keys that say where a cluster is. They cannot have defaults.
pub(super) const LOCATION: &[Key] = &[
    Key(
        "endpoints",
        Either(&[List(&Text), Text]),
        "Client URLs, as a list or separated by commas (default: those of the hosts).",
    ),
    Key("discovery_srv", Either(&[Text, Mapping(&[DISCOVERY])]), "The domain whose SRV records name the endpoints."),
    Key("kubernetes", Mapping(&[KUBERNETES]), "The StatefulSet that runs etcd, instead of endpoints and hosts."),
    Key(
        "hosts",
        Named(&Either(&[Mapping(&[HOST_ONLY, SHARED, HOST_SSH]), Nothing])),
        "The hosts, by name (default: made of the endpoints).",
    ),
];

/// The other keys that a host cannot have.
pub(super) const CLUSTER_ONLY: &[Key] = &[
    Key("auth", Mapping(&[AUTH]), "The user that etcdops logs in as."),
    Key("clients", Mapping(&[CLIENTS]), "Commands on this machine around a recovery."),
    Key("backups", Mapping(&[BACKUPS]), "The backup store."),
    Key("health", Mapping(&[HEALTH]), "What `health` raises alerts for."),
    Key("runs", Mapping(&[RUNS]), "The records of runs."),
    Key("install", Mapping(&[INSTALL]), "How another version of etcd gets onto the hosts: exactly one key."),
    Key("timeout", Text, "The time limit of each etcd call (default: 5s)."),
    Key("want", Mapping(&[WANT]), "What `converge` brings the cluster to."),
    Key("tools", Text, "The local directory with the etcd binaries (default: on the PATH)."),
];

/// The keys of a cluster whose default can also be at the top level of the file.
pub(super) const TEAM: &[Key] = &[
    Key("runbooks", Text, "The directory with the team's runbooks, relative to the inventory."),
    Key("hooks", Mapping(&[HOOKS]), "The runbooks that run around the steps of other runbooks."),
];

const RUNBOOK_NAMES: Content = Either(&[Text, List(&Text)]);

pub(super) const HOOKS: &[Key] = &[
    Key(HookPoint::BeforeRun.name(), RUNBOOK_NAMES, "Runs before the first change of a run."),
    Key(HookPoint::AfterRun.name(), RUNBOOK_NAMES, "Runs when a run has succeeded, has failed or is abandoned."),
    Key(HookPoint::BeforeMemberStop.name(), RUNBOOK_NAMES, "Runs before a member is stopped or restarted."),
    Key(HookPoint::AfterMemberStart.name(), RUNBOOK_NAMES, "Runs after a member is started or restarted."),
    Key(HookPoint::BeforeMemberJoin.name(), RUNBOOK_NAMES, "Runs before a member is added."),
    Key(HookPoint::AfterMembershipChange.name(), RUNBOOK_NAMES, "Runs after the member list has changed."),
];

/// The keys that both a cluster and one of its hosts can have.
pub(super) const SHARED: &[Key] = &[
    Key(
        "api",
        Choice(|| choice_names(&ROUTES)),
        "How etcd's own ports are reached; `auto` uses ssh if `direct` fails.",
    ),
    Key("tls", Mapping(&[TLS]), "Files on this machine; paths are relative to the inventory."),
    Key("service", Mapping(&[SERVICE]), "The service manager that runs etcd."),
    Key("data_dir", Text, "etcd's data directory (default: found in the unit)."),
    Key("wal_dir", Text, "The WAL directory, if it is separate (default: found in the unit)."),
    Key("freeze", Mapping(&[FREEZE]), "Commands on the host that freeze configuration management while etcdops works."),
];

pub(super) const HOST_ONLY: &[Key] = &[
    Key("peer_url", Text, "The URL at which other members reach this host. A new host needs it."),
    Key("client_url", Text, "The URL at which clients reach this host."),
];

pub(super) const CLUSTER_SSH: &[Key] =
    &[Key("ssh", Mapping(&[SSH]), "The SSH settings for all hosts. Your ssh configuration applies.")];
pub(super) const HOST_SSH: &[Key] = &[Key(
    "ssh",
    Either(&[Text, Mapping(&[DESTINATION, SSH])]),
    "The SSH settings for the host, or only `user@address`.",
)];
pub(super) const DESTINATION: &[Key] = &[Key("destination", Text, "`user@address` (default: the host's name).")];

pub(super) const SSH: &[Key] = &[
    Key("local", Bool, "The host is this machine."),
    Key("config", Text, "An ssh configuration file to use instead of your own."),
    Key("user", Text, "The user to log in as."),
    Key("port", Count, "The port of sshd."),
    Key("become", Choice(|| choice_names(&BECOME)), "How commands become root (default: `sudo`; `none` for root)."),
];

pub(super) const TLS: &[Key] = &[
    Key("ca", Text, "The certificate authority of the members."),
    Key("cert", Text, "The client certificate."),
    Key("key", Text, "The private key of the client certificate."),
    Key("ca_key", Text, "The CA's private key, for issuing certificates: a file or `HOST:FILE`."),
    Key("server_name", Text, "The name in the certificate of the endpoints (default: the host in the URL)."),
];

pub(super) const SERVICE: &[Key] = &[
    Key("kind", Choice(|| choice_names(&ServiceKind::NAMES)), "How etcd runs (default: found on the host)."),
    Key("unit", Text, "The systemd unit (default: etcd)."),
    Key("container", Text, "The name of a container that no unit starts, as with docker compose."),
    Key(
        "engine",
        Choice(|| choice_names(&Engine::NAMES)),
        "The engine of that container (default: found on the host).",
    ),
    Key("env_file", Text, "The file with the unit's settings (default: found in the unit)."),
    Key("process_dir", Text, "For the kind `process`: the directory of the playground's host."),
];

pub(super) const FREEZE: &[Key] = &[
    Key("on", Text, "Freezes configuration management."),
    Key("off", Text, "Thaws configuration management."),
    Key("check", Text, "Exits with 0 while the host is frozen."),
    Key("busy", Text, "Exits with 0 while configuration management is running."),
];

pub(super) const CLIENTS: &[Key] = &[
    Key("stop", Text, "Stops the clients."),
    Key("start", Text, "Starts the clients again."),
    Key("check", Text, "Exits with 0 while the clients are stopped."),
];

pub(super) const DISCOVERY: &[Key] =
    &[Key("domain", Text, "The domain."), Key("name", Text, "The name of the cluster within it.")];

pub(super) const KUBERNETES: &[Key] = &[
    Key("context", Text, "The kubectl context."),
    Key("kubeconfig", Either(&[Text, List(&Text)]), "The files that define the context (default: as for kubectl)."),
    Key("namespace", Text, "The namespace of the StatefulSet."),
    Key("statefulset", Text, "The name of the StatefulSet."),
    Key("container", Text, "The container that runs etcd (default: detected)."),
];

pub(super) const AUTH: &[Key] = &[
    Key("user", Text, "A user of etcd."),
    Key("password_file", Text, "The file with the password; its mode must be 600."),
];

pub(super) const INSTALL: &[Key] = &[
    Key("binaries", Text, "A local directory with the etcd binaries, or with a subdirectory for each version."),
    Key("package", Text, "The apt package that provides etcd."),
    Key("command", Text, "A shell command that installs etcd $VERSION on the host."),
];

pub(super) const HEALTH: &[Key] = &[Key("ignore", List(&Text), "The codes of problems that raise no alert.")];

pub(super) const RUNS: &[Key] = &[Key("keep", Count, "How many finished runs are kept (default: 1000).")];

pub(super) const WANT: &[Key] = &[
    Key("members", Count, "The number of voters."),
    Key("version", Either(&[Text, Number]), "3.6.16, or 3.6 for any 3.6."),
];

pub(super) const BACKUPS: &[Key] = &[
    Key("store", Text, "The directory of the backup store (default: ~/.local/state/etcdops/backups)."),
    Key("group", Either(&[Text, Count]), "The Unix group that shares the store (default: only you can read it)."),
    Key("keep", Mapping(&[KEEP]), "Which backups are kept (default: all)."),
    Key("encrypt", Mapping(&[ENCRYPT]), "Backups are encrypted with age."),
    Key("files", Either(&[Bool, Mapping(&[FILES])]), "Backups include the encrypted keys and settings of the hosts."),
    Key("copies", Either(&[COPY_TARGET, List(&COPY_TARGET)]), "Buckets that get a copy of each backup."),
];

pub(super) const KEEP: &[Key] = &[
    Key("last", Count, "The number of newest backups to keep."),
    Key("hourly", Count, "The number of hours for which one backup each is kept."),
    Key("daily", Count, "The number of days for which one backup each is kept."),
    Key("weekly", Count, "The number of weeks for which one backup each is kept."),
    Key("monthly", Count, "The number of months for which one backup each is kept."),
];

pub(super) const ENCRYPT: &[Key] = &[
    Key("to", Either(&[Text, List(&Text)]), "Public keys, or files that list some."),
    Key("identity", Text, "The file of a private key."),
];

pub(super) const FILES: &[Key] = &[
    Key("to", Either(&[Text, List(&Text)]), "Public keys, or files that list some (default: those of `encrypt`)."),
    Key("identity", Text, "The file of a private key (default: that of `encrypt`)."),
    Key("paths", List(&Text), "Further files and directories on the hosts, as absolute paths."),
];

const COPY_TARGET: Content = Either(&[Text, Mapping(&[COPY])]);

pub(super) const COPY: &[Key] = &[
    Key("to", Text, "s3://BUCKET/PREFIX."),
    Key("endpoint", Text, "The URL of the server."),
    Key("region", Text, "The region of the bucket."),
    Key("profile", Text, "The profile of the AWS tools that has the credentials."),
    Key("ca", Text, "The certificate authority of the server."),
    Key("keep", Mapping(&[KEEP]), "Which copies are kept there."),
    Key("instance_role", Bool, "Use the credentials of this machine's role."),
];

fn choice_names<T>(choices: &[(&'static str, T)]) -> Vec<&'static str> {
    choices.iter().map(|(word, _)| *word).collect()
}

/// The JSON Schema of an inventory. It knows keys and types; `config check` finds all other errors.
pub fn json_schema() -> Value {
    let mut schema = Mapping(&[FILE, TEAM]).schema();
    schema["$schema"] = json!("https://json-schema.org/draft/2020-12/schema");
    schema["title"] = json!("etcdops inventory");
    schema["required"] = json!(["clusters"]);

    let cluster = &mut schema["properties"]["clusters"]["additionalProperties"]["properties"];
    for Key(name, ..) in DEFAULTS.concat() {
        allow_null(&mut cluster[name]);
    }
    for name in MERGED_SECTIONS {
        let keys = cluster[name].get_mut("properties").and_then(Value::as_object_mut);
        keys.into_iter().flat_map(Map::values_mut).for_each(allow_null);
    }
    schema
}

/// A cluster removes a default with `null`.
fn allow_null(schema: &mut Value) {
    if let Some(Value::Array(forms)) = schema.get_mut("anyOf") {
        forms.push(Nothing.schema());
    } else if let Some(Value::Array(choices)) = schema.get_mut("enum") {
        choices.push(Value::Null);
    } else {
        schema["type"] = json!([schema["type"], "null"]);
    }
}

impl Content {
    fn schema(self) -> Value {
        match self {
            Text => json!({ "type": "string" }),
            Count => json!({ "type": "integer", "minimum": 0 }),
            Number => json!({ "type": "number" }),
            Bool => json!({ "type": "boolean" }),
            Nothing => json!({ "type": "null" }),
            Choice(words) => json!({ "enum": words() }),
            List(item) => json!({ "type": "array", "items": item.schema() }),
            Named(entry) => json!({ "type": "object", "additionalProperties": entry.schema() }),
            Either(forms) => json!({ "anyOf": forms.iter().map(|form| form.schema()).collect::<Vec<_>>() }),
            Mapping(tables) => {
                let described = tables.concat().into_iter().map(|Key(name, content, meaning)| {
                    let mut schema = content.schema();
                    schema["description"] = json!(meaning);
                    (name.to_owned(), schema)
                });
                json!({ "type": "object", "properties": described.collect::<Map<_, _>>(), "additionalProperties": false })
            }
        }
    }
}
