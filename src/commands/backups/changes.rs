//! Counts the changes of `backups diff` by Kubernetes resource.

use std::collections::BTreeMap;

use crate::base::humanize::and_list;
use crate::etcd_files::kubernetes::{KeyPath, REGISTRY};
use crate::ui::{Ui, object_view};

/// The resources that change all the time in a healthy cluster.
const VOLATILE: [&str; 6] = ["endpoints", "endpointslices", "events", "leases", "masterleases", "pods"];
/// Limits the memory that is used for keys that only look like those of Kubernetes.
const MAX_RESOURCES: usize = 2000;

pub(super) struct ResourceChanges {
    /// The numbers of added, changed and removed objects.
    counts: BTreeMap<String, [u64; 3]>,
    hides_volatile: bool,
}

impl ResourceChanges {
    pub(super) fn new(hides_volatile: bool) -> Self {
        Self { counts: BTreeMap::new(), hides_volatile }
    }

    /// Counts a change in this column. Returns whether its key is to be listed.
    pub(super) fn count(&mut self, key: &[u8], column: usize) -> bool {
        let Some(resource) = KeyPath::parse(key).map(|path| path.qualified_resource()) else {
            return true;
        };
        let is_hidden = self.hides(&resource);
        if is_hidden || self.counts.len() < MAX_RESOURCES || self.counts.contains_key(&resource) {
            self.counts.entry(resource).or_default()[column] += 1;
        }
        !is_hidden
    }

    fn hides(&self, resource: &str) -> bool {
        self.hides_volatile && VOLATILE.contains(&resource)
    }

    /// Prints nothing if no Kubernetes object differs.
    pub(super) fn show(&self, ui: &Ui) {
        if !self.counts.is_empty() {
            let table =
                object_view::build_changes_table(&self.counts).render(ui.paint_stderr(), ui.screen.stderr_columns);
            ui.info(&format!("\n{table}\n\n"));
        }
    }

    /// Says which keys were not listed.
    pub(super) fn show_hint(&self, ui: &Ui) {
        let hidden: Vec<&String> = self.counts.keys().filter(|resource| self.hides(resource)).collect();
        if !hidden.is_empty() {
            ui.hint(format!("add --prefix {REGISTRY} to also list {}", and_list(&hidden)));
        }
    }
}
