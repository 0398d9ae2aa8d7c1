//! Raises the revision in the database of a stopped and fenced member. The transport computes the new pages.

use super::old_data::data_dir_script;
use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::etcd_files::bolt::Patch;

#[derive(Clone, Debug, PartialEq)]
pub struct RaiseRevision {
    pub data_dir: String,
    /// The revision at which etcd starts afterwards.
    pub to: u64,
}

impl RaiseRevision {
    pub fn database(&self) -> String {
        format!("{}/member/snap/db", self.data_dir.trim_end_matches('/'))
    }

    /// The script that writes a patch. Its input is the new pages, followed by the meta page.
    pub fn patch_script(&self, patch: &Patch) -> Script {
        data_dir_script(EntryPoint::PatchDatabase, &self.data_dir, None)
            .with("page_size", patch.page_size)
            .with("first_page", patch.first_page)
            .with("page_count", patch.pages.len() as u64 / patch.page_size)
            .with("meta_page", patch.meta_page)
    }
}

impl Op for RaiseRevision {
    fn description(&self) -> String {
        format!("raise the revision in {}", self.database())
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(vec!["# etcd has no tool for this step. Skip it, and restart every kube-apiserver at the end.".to_owned()])
    }
}
