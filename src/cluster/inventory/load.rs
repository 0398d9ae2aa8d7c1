//! Reads the entries of an inventory, and decides whether a problem concerns one cluster or the whole file.

use std::path::PathBuf;

use serde_json::Value;

use super::hooks::add_top_level_defaults;
use super::reader::{InventoryReader, Node};
use super::size::{MAX_INHERITED_SIZE, estimate_inherited_size};
use super::{Inventory, address, keys, resolve};
use crate::base::sort::StableSort;
use crate::base::yaml::{self, Diagnostic, MAX_DIAGNOSTICS, Positions, SourceFile};

impl Inventory {
    /// Reads a file in which some entries may be invalid. Fails if all are, or if a problem is outside the entries.
    pub fn load_valid_entries(source: &SourceFile, home: Option<PathBuf>) -> Result<Self, Vec<Diagnostic>> {
        let positions = Positions::parse(source).map_err(|problem| vec![*problem])?;
        // Duplicate keys do not end the reading: they are reported together with all other problems.
        let Some(value) = yaml::parse_unchecked::<Value>(source) else {
            return Err(yaml::parse::<Value>(source).err().unwrap_or_default());
        };
        if estimate_inherited_size(&value) > MAX_INHERITED_SIZE {
            return Err(vec![too_large_error(source, &positions)]);
        }

        let mut syntax_problems = positions.diagnostics().to_vec();
        let reader = InventoryReader::new(source, positions, home);
        let root = Node::root(&value);
        let fields = reader.read_fields(&root, &[keys::FILE, keys::TEAM].concat());
        let mut defaults = reader.read_section(&fields, "defaults", &keys::DEFAULTS.concat());
        add_top_level_defaults(&reader, &fields, &mut defaults);
        let entries = list_entries(&reader, &root, fields.get("clusters"));

        let mut inventory = Self::default();
        let mut file_problems = reader.take_problems();
        for (name, node) in entries {
            if file_problems.len() + syntax_problems.len() > MAX_DIAGNOSTICS {
                break;
            }
            if let Err(error) = address::check_name("cluster", &name) {
                reader.refuse_key(&node, error.message, error.hint);
            }
            let entry = resolve::read_cluster_entry(&reader, source, &name, &node, &defaults);

            let extent = reader.extent(&node);
            let mut entry_problems: Vec<Diagnostic> =
                syntax_problems.extract_if(.., |found| extent.contains(&found.span.start)).collect();
            for problem in reader.take_problems() {
                if (extent.start..=extent.end).contains(&problem.span.start) && !is_cluster_key(&name) {
                    entry_problems.push(problem);
                } else if !file_problems.contains(&problem) {
                    file_problems.push(problem);
                }
            }

            if entry_problems.is_empty() {
                inventory.clusters.push(entry);
            } else {
                inventory.invalid.insert(name, sort_by_position(entry_problems));
            }
        }

        file_problems.extend(syntax_problems);
        if file_problems.is_empty() && !inventory.clusters.is_empty() {
            return Ok(inventory);
        }
        file_problems.extend(inventory.list_problems());
        Err(sort_by_position(file_problems))
    }

    /// The problems of all invalid entries.
    pub fn list_problems(&self) -> Vec<Diagnostic> {
        sort_by_position(self.invalid.values().flatten().cloned().collect())
    }
}

fn list_entries<'a>(
    reader: &InventoryReader<'a>,
    root: &Node<'a>,
    clusters: Option<&Node<'a>>,
) -> Vec<(String, Node<'a>)> {
    let Some(node) = clusters else {
        if root.value.is_object() {
            let hint = "write `clusters:` and below it the name of a cluster";
            reader.refuse(root, "the key `clusters` is missing", Some(hint.into()));
        }
        return Vec::new();
    };

    let entries = reader.read_entries(node);
    if entries.is_empty() && node.value.is_object() {
        reader.refuse_key(node, "no cluster is listed", None);
    }
    entries
}

/// An invalid entry named like `backups` is probably indented too little. The entry above it looks valid, but would
/// run without its encryption.
fn is_cluster_key(name: &str) -> bool {
    name == "defaults" || keys::has_key(keys::LOCATION, name) || keys::has_key(&keys::DEFAULTS.concat(), name)
}

fn sort_by_position(mut problems: Vec<Diagnostic>) -> Vec<Diagnostic> {
    problems.stable_sort_by(|one, other| (one.span.start, &one.message).cmp(&(other.span.start, &other.message)));
    problems
}

fn too_large_error(source: &SourceFile, positions: &Positions) -> Diagnostic {
    let key = positions.key("/defaults").or_else(|| positions.key("/clusters")).unwrap_or_default();
    let message = format!("the inherited settings expand to more than {} MiB", MAX_INHERITED_SIZE >> 20);
    Diagnostic::at(source, key, message).hint("use smaller defaults, or split the inventory")
}
