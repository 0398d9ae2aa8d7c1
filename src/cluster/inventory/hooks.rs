//! Reads `hooks:`, and the keys that can be defaults at the top level of the file.

use std::collections::BTreeMap;

use super::keys;
use super::reader::{Fields, InventoryReader, Node};
use crate::cluster::hooks::HookPoint;

/// Adds `runbooks:` and `hooks:` from the top level of the file to the entries of `defaults:`.
pub(super) fn add_top_level_defaults<'a>(reader: &InventoryReader<'a>, file: &Fields<'a>, defaults: &mut Fields<'a>) {
    for key in keys::TEAM {
        let name = key.name();
        let Some(node) = file.get(name) else { continue };

        if defaults.get(name).is_some() {
            let message = format!("`{name}` is set both at the top level and under `defaults:`");
            reader.refuse_key(node, message, Some("keep one of them".into()));
        } else {
            defaults.entries.push((name.to_owned(), node.clone()));
        }
    }
}

/// The names of the runbooks for each point that has any.
pub(super) fn read_hooks<'a>(reader: &InventoryReader<'a>, cluster: &Fields<'a>) -> BTreeMap<HookPoint, Vec<String>> {
    let fields = reader.read_section(cluster, "hooks", keys::HOOKS);

    let mut hooks = BTreeMap::new();
    for point in HookPoint::ALL {
        let names = reader.read_key(&fields, point.name(), |reader, node| Some(read_runbook_names(reader, node)));
        if let Some(names) = names.filter(|names| !names.is_empty()) {
            hooks.insert(point, names);
        }
    }
    hooks
}

/// Accepts one name or a list of names.
fn read_runbook_names<'a>(reader: &InventoryReader<'a>, node: &Node<'a>) -> Vec<String> {
    let items = if node.value.is_array() { reader.read_list(node) } else { vec![node.clone()] };

    let mut names = Vec::new();
    for item in &items {
        let Some(name) = reader.read_text(item) else { continue };

        if !is_runbook_name(&name) {
            let message = format!("`{}` is not the name of a runbook", name.escape_debug());
            let hint = "put the runbook in the directory of `runbooks:`, and write its file name without `.yaml`";
            reader.refuse(item, message, Some(hint.into()));
        } else if names.contains(&name) {
            reader.refuse(item, format!("the runbook `{name}` appears twice"), None);
        } else {
            names.push(name);
        }
    }
    names
}

/// A path would bypass the ownership check of the team's directory, and text with spaces is probably a command.
fn is_runbook_name(text: &str) -> bool {
    let has_extension = matches!(text.rsplit_once('.'), Some((_, "yaml" | "yml")));
    let is_allowed = |letter: char| letter != '/' && !letter.is_whitespace() && !letter.is_control();
    !has_extension && text.chars().all(is_allowed)
}
