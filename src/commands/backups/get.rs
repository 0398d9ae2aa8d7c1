//! `etcdops backups get`: one value of a backup, raw or as a Kubernetes object.

use serde_json::json;

use super::keys::KEYS;
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::moment::Moment;
use crate::base::printable::escape_key;
use crate::etcd_files::Damage;
use crate::etcd_files::keys::{DatabasePart, read_value};
use crate::etcd_files::kubernetes::{KeyPath, Object, Value, to_yaml};
use crate::procedures::keys::command::{for_key, source_flags};
use crate::procedures::keys::lookup::{Among, Found, find};
use crate::session::backups::point::Point;
use crate::session::backups::reader::{BackupReader, unreadable_backup_error};
use crate::session::backups::revision::{self, describe_backup};
use crate::session::backups::selection::{
    ambiguous_name_error, check_namespace, key_parser, resolve_key, suggest_keys,
};
use crate::session::{Context, Exit, Failure};
use crate::ui::text::{escape_invalid_utf8, escape_line};
use crate::ui::{Format, Ui, object_view};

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
    /// Always read \xNN in the key as an escape
    #[arg(long)]
    pub escaped: bool,
    /// Read this backup or snapshot file (default: the newest backup)
    #[arg(long, value_name = "BACKUP|FILE")]
    pub from: Option<String>,
    /// Read the value as of this revision (default backup: the newest that has it)
    #[arg(long, value_name = "REVISION", value_parser = revision::parser())]
    pub revision: Option<u64>,
    /// Read the value as of this time, from the changes of `backup --follow`
    #[arg(long, value_name = "TIME", conflicts_with = "revision", value_parser = Moment::parse)]
    pub at: Option<Moment>,
    /// Print raw bytes, even on a terminal
    #[arg(long)]
    pub raw: bool,
}

/// A key of a backup with its value.
struct Entry<'b> {
    backup: &'b str,
    revision: Option<u64>,
    key: Vec<u8>,
    value: Vec<u8>,
}

pub(super) async fn run(context: &Context, args: &GetArgs) -> Result<Exit, Failure> {
    check_namespace(&args.key, args.namespace.as_deref())?;
    let mut reader = BackupReader::new(context, &[args.from.as_deref()]).await?;
    let point = Point::from_flags(args.revision, args.at.as_ref());
    let (kept, revision) = reader.find_at(args.from.as_deref(), point, "--from").await?;
    let args = &GetArgs { revision, ..args.clone() };
    let backup = kept.manifest.name.as_str();
    let ui = &context.ui;
    let source = reader.open(&kept, args.revision)?;
    ui.set_status(Some(&format!("Reading {backup}")));
    let entry = look_up(ui, &source, backup, args)?;
    ui.set_status(None);
    match ui.options.format {
        Format::Json => {
            let key = escape_invalid_utf8(&entry.key);
            let value = escape_invalid_utf8(&entry.value);
            ui.json(&json!({ "schema": KEYS, "backup": backup, "key": key, "value": value }));
        }
        Format::Yaml => entry.print_yaml(ui)?,
        _ if args.raw || !ui.is_stdout_terminal() => ui.raw(&entry.value),
        _ => entry.describe(ui),
    }
    Ok(Exit::Done)
}

fn look_up<'b>(ui: &Ui, source: &DatabasePart, backup: &'b str, args: &GetArgs) -> Result<Entry<'b>, Failure> {
    let damaged = |damage: Damage| unreadable_backup_error(backup, &damage);
    let place = describe_backup(backup, args.revision);
    let wanted = resolve_key(ui, &args.key, args.escaped, source, Among::Present).map_err(damaged)?;

    let similar = match find(source, &wanted, args.namespace.as_deref(), Among::Present).map_err(damaged)? {
        Found::Key(key) => {
            let value = read_value(source, &key).map_err(damaged)?.unwrap_or_default();
            return Ok(Entry { backup, revision: args.revision, key, value });
        }
        Found::Ambiguous(keys) => return Err(ambiguous_name_error(&args.key, &place, &keys)),
        Found::Missing(similar) => similar,
    };

    let revision = args.revision.into_iter().flat_map(|revision| ["--revision".to_owned(), revision.to_string()]);
    let list = etcdops("backups keys").arg(backup).args(revision);
    let (what, list) = match &args.namespace {
        Some(namespace) => (
            format!("{} not found in namespace {namespace} of {place}", args.key),
            list.args(["--namespace", namespace.as_str()]),
        ),
        None => (format!("key {wanted} not found in {place}"), list),
    };

    Err(Failure::refused(what).hint(suggest_keys(&similar).line(list)))
}

impl Entry<'_> {
    /// This command for the same key and backup.
    fn command(&self, name: &'static str, flags: &[&str]) -> Command {
        let source = source_flags(self.backup, self.revision);
        for_key(name, &self.key, source.iter().map(String::as_str).chain(flags.iter().copied()))
    }

    fn decode_hint(&self) -> Hint {
        // auger lacks the schemas of CRDs and APIServices, but it passes their JSON through.
        let decode = if self.value.starts_with(b"{") { "auger decode -o json" } else { "auger decode" };
        Hint::when("read all fields with github.com/etcd-io/auger", self.command("backups get", &[]))
            + format!(" | {decode}")
    }

    fn restore_hint(&self) -> Hint {
        Hint::when("restore it into the live cluster", self.command("restore-keys", &[]))
    }

    /// Shows the value on a terminal.
    fn describe(&self, ui: &Ui) {
        match Value::parse(&self.value) {
            Value::Encrypted { provider, key_name } => {
                ui.data(&object_view::render_encrypted(KeyPath::parse(&self.key), &provider, &key_name));
                ui.info("Only an API server that has this key can decrypt the value.");
                ui.hint(self.restore_hint());
            }
            Value::Object(object) => {
                ui.data(&object_view::render_object(&object, ui.screen.stdout_width()));
                ui.hint(match object.to_manifest() {
                    Some(_) => Hint::when("print it for kubectl apply", self.command("backups get", &["-o", "yaml"])),
                    None => self.decode_hint(),
                });
            }
            Value::Other => ui.data(&escape_invalid_utf8(&self.value)),
        }
    }

    fn print_yaml(&self, ui: &Ui) -> Result<(), Failure> {
        let refusal =
            |reason: &str| Failure::refused(format!("cannot print {} as YAML: {reason}", escape_key(&self.key)));
        let object = match Value::parse(&self.value) {
            Value::Object(object) => object,
            Value::Encrypted { provider, key_name } => {
                let provider = escape_line(&provider);
                let key_name = escape_line(&key_name);
                return Err(refusal("the value is encrypted")
                    .cause(format!("Only an API server that has the {provider} key {key_name} can decrypt it."))
                    .hint(self.restore_hint()));
            }
            Value::Other => {
                let hint = Hint::when("print the raw value", self.command("backups get", &[]));
                return Err(refusal("the value is not a Kubernetes object").hint(hint));
            }
        };

        let Some(manifest) = object.to_manifest() else {
            return Err(refusal(&format!("unsupported kind {}", escape_line(&object.kind)))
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
        ui.warn(&escape_line(&format!("the YAML omits the owner reference to {} {}", owner.kind, owner.name)));
    }
}
