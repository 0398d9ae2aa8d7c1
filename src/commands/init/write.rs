//! The file of the inventory: a new one, or one more cluster in an existing one.

use std::path::PathBuf;

use crate::base::files::{create_private_dir, replace, write_private};
use crate::base::hint::{Hint, etcdops};
use crate::base::yaml::SourceFile;
use crate::cluster::host::{ClusterConfig, Route, Shell};
use crate::cluster::inventory::Inventory;
use crate::cluster::inventory::address::parse_url;
use crate::procedures::discovery::defaults::Defaults;
use crate::procedures::discovery::draft::ClusterDraft;
use crate::session::bastion::dirs;
use crate::session::settings::load_inventory;
use crate::session::{Context, Exit, Failure};

/// The file, and what it has already.
pub(super) struct InventoryFile {
    pub(super) file: PathBuf,
    /// `--config` or `$ETCDOPS_CONFIG` names it.
    pub(super) is_named: bool,
    before: Option<(SourceFile, Inventory)>,
}

impl InventoryFile {
    /// `--config`, `$ETCDOPS_CONFIG`, or the file that every command reads: another one would hide its clusters. If there is none, the user's own
    /// place. With `yes` it must not be there yet.
    pub(super) fn of(context: &Context, yes: bool) -> Result<Self, Failure> {
        let surroundings = context.process_env();
        let named = context.global.config.clone();
        let named = named.or_else(|| surroundings.environment.get("ETCDOPS_CONFIG").map(PathBuf::from));
        let is_named = named.is_some();
        let file = match named {
            Some(file) => file,
            None => load_inventory(&context.global, &surroundings)?
                .file
                .unwrap_or_else(|| dirs::config().join("etcdops.yaml")),
        };

        let name = file.display().to_string();
        let text = match std::fs::read_to_string(&file) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                return Ok(Self { file, is_named, before: None });
            }
            Err(error) => return Err(Failure::usage(format!("cannot read {name}")).cause(error.to_string())),
        };

        if yes {
            return Err(Failure::refused(format!("cannot write {name}: the file already exists"))
                .cause("--yes never changes an existing file. Omit it to add the cluster to this file.")
                .hint("to write another file: etcdops --config FILE init --yes"));
        }

        let source = SourceFile::new(name.clone(), text);
        let inventory = Inventory::load(&source)
            .map_err(|_| Failure::usage(format!("invalid inventory {name}")).hint(etcdops("config show")))?;
        Ok(Self { file, is_named, before: Some((source, inventory)) })
    }

    pub(super) fn defaults(&self) -> Defaults {
        self.before.as_ref().map_or_default(|(source, _)| Defaults::of(source))
    }

    pub(super) fn has_others(&self) -> bool {
        self.before.is_some()
    }

    /// The name, or the next one that no cluster of the file has.
    pub(super) fn free_name(&self, name: String) -> String {
        let names = self.before.as_ref().map(|(_, inventory)| inventory.names());
        let names = names.unwrap_or_default();
        let numbered = (2..).map(|number| format!("{name}-{number}"));
        let mut all = std::iter::once(name.clone()).chain(numbered);
        let free = all.find(|name| !names.contains(&name.as_str()) && name != crate::playground::layout::CLUSTER);
        free.unwrap_or(name)
    }

    /// The file may have this cluster already.
    pub(super) fn refuse_known(&self, draft: &ClusterDraft) -> Result<(), Failure> {
        let Some((_, inventory)) = &self.before else {
            return Ok(());
        };
        let statefulset = draft.cluster().ok().and_then(|cluster| cluster.statefulset);
        let known = inventory.clusters.iter().find(|entry| {
            let own = &entry.config.endpoints;
            own.iter().any(|url| draft.endpoints.contains(url) && is_same_place(&entry.config, draft, url))
                || entry.config.name == draft.name
                || statefulset.is_some() && entry.config.statefulset == statefulset
        });
        let Some(known) = known else { return Ok(()) };
        let name = &known.config.name;
        Err(Failure::refused(format!("cannot add the cluster: it is already in {} as {name}", self.file.display()))
            .hint(format!("etcdops --cluster {name} config check")))
    }

    /// The new lines: the whole file, or what is added to it.
    pub(super) fn text(&self, draft: &ClusterDraft) -> Result<String, Failure> {
        let content = self.render_file(draft)?;
        Ok(if self.before.is_some() { draft.text() } else { content })
    }

    pub(super) fn question(&self, draft: &ClusterDraft) -> String {
        let file = self.file.display();
        match &self.before {
            None => format!("Write this to {file}?"),
            Some(_) => format!("Add {} to {file}?", draft.name),
        }
    }

    pub(super) fn write(&self, draft: &ClusterDraft) -> Result<(), Failure> {
        let text = self.render_file(draft)?;
        let failed = |error| Failure::from_error(Exit::Refused, &error);
        if self.before.is_some() {
            return replace(&self.file, text.as_bytes())
                .map_err(|error| failed(error).hint("to write another file: etcdops --config FILE init"));
        }
        if let Some(dir) = self.file.parent().filter(|dir| !dir.as_os_str().is_empty()) {
            create_private_dir(dir).map_err(failed)?;
        }
        if self.file.exists() {
            return Err(Failure::refused(format!(
                "cannot write {}: another process just created it",
                self.file.display()
            )));
        }
        write_private(&self.file, text.as_bytes()).map_err(failed)
    }

    /// The new content of the file. Refuses if the old clusters and the new one cannot all be read back.
    fn render_file(&self, draft: &ClusterDraft) -> Result<String, Failure> {
        let Some((source, inventory)) = &self.before else {
            return Ok(format!("clusters:\n{}", draft.text()));
        };
        let (clusters, rest) = source.text.split_at(find_end_of_clusters(&source.text));
        let end = if clusters.ends_with('\n') { "" } else { "\n" };
        let text = format!("{clusters}{end}{}{rest}", draft.text());
        let after = Inventory::load(&SourceFile::new(source.name.clone(), text.clone()));
        let has_all_clusters = after.is_ok_and(|after| {
            let names = after.names();
            names.len() == inventory.names().len() + 1 && names.contains(&draft.name.as_str())
        });
        if has_all_clusters {
            return Ok(text);
        }
        Err(Failure::refused(format!("cannot edit {} safely", self.file.display()))
            .snippet(draft.text())
            .hint(Hint::repair("copy the lines above into the `clusters:` section")))
    }
}

/// The offset after the last line of the `clusters:` section, which keys such as `hooks:` may follow.
fn find_end_of_clusters(text: &str) -> usize {
    let mut is_inside = false;
    let mut offset = 0;
    let mut end = 0;
    for line in text.split_inclusive('\n') {
        if is_inside && line.starts_with(|first: char| first.is_ascii_alphabetic()) {
            return end;
        }

        offset += line.len();
        is_inside |= line.starts_with("clusters:");
        // Comments and empty lines before the next key belong to that key.
        if !line.starts_with('#') && !line.trim().is_empty() {
            end = offset;
        }
    }
    text.len()
}

/// Whether a URL of both clusters leads to the same machine. Through SSH, every host has its own 127.0.0.1.
fn is_same_place(known: &ClusterConfig, draft: &ClusterDraft, url: &str) -> bool {
    let tunnel = |cluster: &ClusterConfig| {
        let host = cluster.host_of_url(url).filter(|host| cluster.route_to(host) == Route::Ssh)?;
        match &host.shell {
            Shell::Ssh { destination, .. } => Some(destination.clone()),
            Shell::Local | Shell::Pod => None,
        }
    };
    parse_url(url).is_none_or(|at| !at.is_local()) || draft.cluster().is_ok_and(|new| tunnel(&new) == tunnel(known))
}

#[cfg(test)]
mod tests {
    use super::find_end_of_clusters;

    #[test]
    fn a_cluster_is_added_before_the_keys_that_follow_the_clusters() {
        let clusters = "runbooks: team\nclusters:\n  a:\n    endpoints: [a]\n";
        assert_eq!(find_end_of_clusters(clusters), clusters.len());
        assert_eq!(find_end_of_clusters(&format!("{clusters}\n# Hooks\nhooks:\n  after_run: b\n")), clusters.len());
    }
}
