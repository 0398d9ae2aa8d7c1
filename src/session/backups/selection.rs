//! The arguments that select keys in a backup.

use crate::base::hint::Hint;
use crate::base::printable::escape_key;
use crate::etcd_files::Damage;
use crate::etcd_files::keys::{DatabasePart, Selection};
use crate::etcd_files::kubernetes::ObjectName;
use crate::procedures::keys::argument::{Resolved, resolve};
use crate::procedures::keys::lookup::Among;
use crate::session::Failure;
use crate::ui::Ui;
use crate::ui::text::escape_invalid_utf8;
use clap::builder::{OsStringValueParser, TypedValueParser};
use std::os::unix::ffi::OsStrExt;

/// Which keys are meant, for every command that reads them.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct SelectionArgs {
    /// Select keys with this prefix
    #[arg(long, value_name = "PREFIX", value_parser = key_parser())]
    pub prefix: Option<String>,
    /// Select the keys of this Kubernetes namespace
    #[arg(long, value_name = "NAMESPACE")]
    pub namespace: Option<String>,
    /// Always read \xNN in a key or prefix as an escape
    #[arg(long)]
    pub escaped: bool,
}

/// Accepts a key that is not UTF-8. Its escapes are interpreted later, by [`resolve`].
pub(crate) fn key_parser() -> impl TypedValueParser<Value = String> {
    OsStringValueParser::new().map(|given| escape_invalid_utf8(given.as_bytes()))
}

impl SelectionArgs {
    /// The keys that the flags mean in these databases.
    pub fn resolve(&self, ui: &Ui, sources: &[&DatabasePart], among: Among) -> Result<Selection, Damage> {
        let given = Selection { prefix: self.prefix.clone(), namespace: self.namespace.clone(), key: None };
        resolve(&given, self.escaped, sources, among).map(|resolved| show_warning(ui, resolved))
    }
}

/// The key that an argument means in this database, in the form of [`escape_key`].
pub(crate) fn resolve_key(
    ui: &Ui,
    key: &str,
    escaped: bool,
    source: &DatabasePart,
    among: Among,
) -> Result<String, Damage> {
    let given = Selection { key: Some(key.to_owned()), ..Selection::default() };
    Ok(show_warning(ui, resolve(&given, escaped, &[source], among)?).key.unwrap_or_default())
}

fn show_warning(ui: &Ui, resolved: Resolved) -> Selection {
    if let Some(warning) = &resolved.warning {
        ui.warn(warning);
    }
    resolved.selection
}

/// Refuses a namespace for a key that is not `TYPE/NAME`.
pub(crate) fn check_namespace(key: &str, namespace: Option<&str>) -> Result<(), Failure> {
    if namespace.is_some() && ObjectName::parse(key, None).is_none() {
        return Err(Failure::usage(format!("cannot use --namespace with key {key}"))
            .hint("omit --namespace, or name the object as TYPE/NAME, such as configmap/conf"));
    }
    Ok(())
}

pub(crate) fn ambiguous_name_error(name: &str, place: &str, keys: &[Vec<u8>]) -> Failure {
    Failure::usage(format!("{name} matches more than one object in {place}")).hint(suggest_keys(keys))
}

pub(crate) fn suggest_keys(keys: &[Vec<u8>]) -> Hint {
    keys.iter().map(|key| format!("did you mean `{}`?", escape_key(key))).collect()
}
