//! What a rebuild from nothing has and lacks: the gaps after a rehearsal, and unpacked host files.

use super::Ui;
use super::text::{count, escape_line, wrap};
use crate::procedures::backup::rebuild::Gap;
use crate::procedures::backup::unpack_files::Unpacked;

/// Consecutive gaps with the same repair share its line.
pub fn render_gaps(ui: &Ui, gaps: &[Gap]) -> String {
    let width = ui.screen.prose_width();
    if gaps.is_empty() {
        let text = "The backup has everything for a rebuild from nothing.\n\
                    Keep its private key and the S3 credentials away from this machine.";
        return wrap("", text, width);
    }

    let mut lines = vec!["A rebuild from nothing would lack:".to_owned()];
    for group in gaps.chunk_by(|one, next| one.hint == next.hint) {
        for gap in group {
            lines.push(wrap("  - ", &escape_line(&gap.text), width));
        }
        lines.push(wrap("    hint: ", &ui.with_cluster_flags(&group[0].hint), width));
    }
    lines.join("\n")
}

pub fn render_unpacked(backup: &str, unpacked: &Unpacked) -> String {
    let dir = &unpacked.directory;
    let mut lines = vec![format!("Unpacked the host files of backup {backup}:")];
    for (host, files) in &unpacked.hosts {
        lines.push(format!("  {dir}/hosts/{host}: {}", count(*files, "file")));
    }
    if unpacked.local > 0 {
        lines.push(format!("  {dir}/local: {} of the machine that took the backup", count(unpacked.local, "file")));
    }

    if !unpacked.before_kubeadm.is_empty() {
        lines.push(String::new());
        lines.push("Before `kubeadm init` on a control-plane node, copy its keys back:".to_owned());
    }
    for (host, paths) in &unpacked.before_kubeadm {
        for path in paths {
            lines.push(format!("  {dir}/hosts/{host}{path} to {path}"));
        }
    }
    lines.join("\n")
}
