//! `etcdops backups get`: one value of a backup, raw or as a Kubernetes object.

use serde_json::json;

use super::BackupCommands;
use super::keys::{KEYS, key_parser, open, readable, unreadable};
use super::revision::{self, described};
use crate::base::hint::{Command, etcdops};
use crate::base::printable::shown_bytes;
use crate::etcd_files::Damage;
use crate::etcd_files::keys::{DatabasePart, Keys, Selection, value_of};
use crate::etcd_files::kubernetes::{KeyPath, Likeness, Object, ObjectName, REGISTRY, Value, to_yaml};
use crate::session::{Exit, Failure};
use crate::ui::text::{one_line, visible_bytes};
use crate::ui::{Format, Ui, object_view};

/// The most keys that an error suggests.
const SUGGESTIONS: usize = 3;
/// kube-apiserver's limit for annotations. A client-side `kubectl apply` copies the whole object into one.
const MAX_ANNOTATIONS: usize = 256 << 10;

#[derive(Clone, Debug, clap::Args)]
pub struct GetArgs {
    /// Key to print, or TYPE/NAME of a Kubernetes object
    #[arg(id = "wanted_key", value_name = "KEY", value_parser = key_parser())]
    pub key: String,
    /// Look for TYPE/NAME in this Kubernetes namespace
    #[arg(long, short = 'n', value_name = "NAMESPACE")]
    pub namespace: Option<String>,
    /// Read this backup (default: the newest)
    #[arg(long, value_name = "BACKUP")]
    pub from: Option<String>,
    /// Read the value as of this revision (default backup: the newest that has it)
    #[arg(long, value_name = "REVISION", value_parser = revision::parser())]
    pub revision: Option<u64>,
    /// Print raw bytes, even on a terminal
    #[arg(long)]
    pub raw: bool,
}

/// A key of a backup with its value.
struct Entry<'b> {
    backup: &'b str,
    revision: Option<u64>,
    /// As `backups keys` shows it.
    key: String,
    value: Vec<u8>,
}

impl BackupCommands<'_> {
    pub(super) async fn get(&self, args: &GetArgs) -> Result<Exit, Failure> {
        if args.namespace.is_some() && ObjectName::parse(&args.key, None).is_none() {
            return Err(Failure::usage(format!("cannot use --namespace with key {}", one_line(&args.key)))
                .hint("omit --namespace, or name the object as TYPE/NAME, such as configmap/conf"));
        }
        let found = self.shelf().await?;
        let kept = self.find_at(&found, args.from.as_deref(), args.revision, "--from")?;
        let backup = kept.manifest.name.as_str();
        let ui = &self.context.ui;
        let source = open(&self.settings.cluster, kept, args.revision)?;
        ui.status(Some(&format!("Reading {backup}")));
        let entry = look_up(&source, backup, args)?;
        ui.status(None);
        match ui.manner.format {
            Format::Json => {
                let value = visible_bytes(&entry.value);
                ui.json(&json!({ "schema": KEYS, "backup": backup, "key": entry.key, "value": value }));
            }
            Format::Yaml => entry.print_yaml(ui)?,
            _ if args.raw || !ui.shows_data() => ui.raw(&entry.value),
            _ => entry.describe(ui),
        }
        Ok(Exit::Done)
    }
}

/// A key that exists is taken literally. A wrong key is never replaced with a similar one.
fn look_up<'b>(source: &DatabasePart, backup: &'b str, args: &GetArgs) -> Result<Entry<'b>, Failure> {
    let damaged = |damage: Damage| unreadable(backup, &damage);
    let place = described(backup, args.revision);
    let read = |key: &[u8]| -> Result<Option<Entry<'b>>, Failure> {
        let value = value_of(source, key).map_err(damaged)?;
        Ok(value.map(|value| Entry { backup, revision: args.revision, key: visible_bytes(key), value }))
    };
    if args.namespace.is_none()
        && let Some(entry) = read(&shown_bytes(&args.key))?
    {
        return Ok(entry);
    }
    let named = ObjectName::parse(&args.key, args.namespace.as_deref());
    let meant = named.clone().or_else(|| KeyPath::parse(args.key.as_bytes()).map(ObjectName::of));
    let closest = meant.map(|meant| closest_keys(source, &meant)).transpose().map_err(damaged)?.flatten();
    let keys = match closest {
        Some((Likeness::Same | Likeness::SameCustom, keys)) if named.is_some() => {
            if let [key] = keys.as_slice()
                && let Some(entry) = read(key)?
            {
                return Ok(entry);
            }
            let what = format!("{} matches more than one object in {place}", args.key);
            return Err(Failure::usage(what).hint(suggestions(&keys).join("\n")));
        }
        other => other.map(|(_, keys)| keys).unwrap_or_default(),
    };
    let list = etcdops("backups keys").arg(backup).args(revision_flag(args.revision));
    let (what, list) = match &args.namespace {
        Some(namespace) => (
            format!("{} not found in namespace {namespace} of {place}", args.key),
            list.args(["--namespace", namespace.as_str()]),
        ),
        None => (format!("key {} not found in {place}", args.key), list),
    };
    let mut hints = suggestions(&keys);
    hints.push(list.to_string());
    Err(Failure::refused(what).hint(hints.join("\n")))
}

fn revision_flag(revision: Option<u64>) -> impl Iterator<Item = String> {
    revision.into_iter().flat_map(|revision| ["--revision".to_owned(), revision.to_string()])
}

fn suggestions(keys: &[Vec<u8>]) -> Vec<String> {
    keys.iter().map(|key| format!("did you mean `{}`?", readable(key))).collect()
}

/// The first few of the keys that fit best, and how well they fit.
type Closest = (Likeness, Vec<Vec<u8>>);

fn closest_keys(source: &DatabasePart, meant: &ObjectName<'_>) -> Result<Option<Closest>, Damage> {
    let mut keys = Keys::read(source, &Selection { prefix: Some(REGISTRY.to_owned()), ..Selection::default() })?;
    let mut closest: Option<Closest> = None;
    while let Some((key, _)) = keys.next_present()? {
        let Some(likeness) = KeyPath::parse(&key).and_then(|path| meant.likeness(path)) else {
            continue;
        };
        match &mut closest {
            Some((best, found)) if likeness == *best && found.len() < SUGGESTIONS => found.push(key),
            Some((best, _)) if likeness >= *best => {}
            _ => closest = Some((likeness, vec![key])),
        }
    }
    Ok(closest)
}

impl Entry<'_> {
    /// This command for the same key and backup.
    fn command(&self, name: &'static str) -> Command {
        etcdops(name).arg(one_line(&self.key)).args(revision_flag(self.revision)).args(["--from", self.backup])
    }

    fn decode_hint(&self) -> String {
        // auger lacks the schemas of CRDs and APIServices, but it passes their JSON through.
        let decode = if self.value.starts_with(b"{") { "auger decode -o json" } else { "auger decode" };
        format!("read all fields with github.com/etcd-io/auger: {} | {decode}", self.command("backups get"))
    }

    fn restore_hint(&self) -> String {
        format!("restore it into the live cluster: {}", self.command("restore-keys"))
    }

    /// Shows the value on a terminal.
    fn describe(&self, ui: &Ui) {
        match Value::parse(&self.value) {
            Value::Encrypted { provider, key_name } => {
                ui.data(&object_view::encrypted(KeyPath::parse(self.key.as_bytes()), &provider, &key_name));
                ui.say("Only an API server that has this key can decrypt the value.");
                ui.hint(&self.restore_hint());
            }
            Value::Object(object) => {
                ui.data(&object_view::object(&object, ui.screen.data_width()));
                ui.hint(&match object.manifest() {
                    Some(_) => {
                        format!("print it for kubectl apply: {}", self.command("backups get").args(["-o", "yaml"]))
                    }
                    None => self.decode_hint(),
                });
            }
            Value::Other => ui.data(&visible_bytes(&self.value)),
        }
    }

    fn print_yaml(&self, ui: &Ui) -> Result<(), Failure> {
        let refusal =
            |reason: &str| Failure::refused(format!("cannot print {} as YAML: {reason}", one_line(&self.key)));
        let object = match Value::parse(&self.value) {
            Value::Object(object) => object,
            Value::Encrypted { provider, key_name } => {
                let (provider, key_name) = (one_line(&provider), one_line(&key_name));
                return Err(refusal("the value is encrypted")
                    .cause(format!("Only an API server that has the {provider} key {key_name} can decrypt it."))
                    .hint(self.restore_hint()));
            }
            Value::Other => {
                let hint = format!("print the raw value: {}", self.command("backups get"));
                return Err(refusal("the value is not a Kubernetes object").hint(hint));
            }
        };
        let Some(manifest) = object.manifest() else {
            return Err(refusal(&format!("unsupported kind {}", one_line(&object.kind)))
                .cause("-o yaml supports Secrets, ConfigMaps and custom resources.")
                .hint(self.decode_hint()));
        };
        ui.data(&to_yaml(&manifest));
        warn_about_owners(ui, &object);
        if manifest.to_string().len() > MAX_ANNOTATIONS {
            ui.hint("an object above 256 KiB needs kubectl apply --server-side");
        }
        Ok(())
    }
}

/// With the UID of a deleted owner, the garbage collector would delete the object again.
fn warn_about_owners(ui: &Ui, object: &Object) {
    for owner in &object.metadata.owner_references {
        ui.warn(&one_line(&format!("the YAML omits the owner reference to {} {}", owner.kind, owner.name)));
    }
}
