//! A `Ui` that keeps its output in memory.

use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use super::cluster_flags::ClusterFlags;
use super::screen::Screen;
use super::{OutputOptions, Ui, lock};
use crate::base::printable::mark_trusted_colours;

/// The output of a captured `Ui`.
#[derive(Clone, Default)]
pub struct Captured {
    stdout: Buffer,
    stderr: Buffer,
}

impl Captured {
    pub fn stdout(&self) -> String {
        self.stdout.text()
    }

    pub fn stderr(&self) -> String {
        self.stderr.text()
    }
}

#[derive(Clone, Default)]
pub(super) struct Buffer(Arc<Mutex<Vec<u8>>>);

impl Buffer {
    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(&lock(&self.0)).into_owned()
    }
}

impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        lock(&self.0).extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Ui {
    /// The `Ui` for one of the clusters of `--all`. [`Self::replay_cluster`] prints its output.
    pub fn capture_cluster(&self, name: &str) -> (Arc<Self>, Captured) {
        let captured = Captured::default();
        let screen = Screen { live: false, ..self.screen };
        let ui = Self::with_streams(
            self.options,
            screen,
            Box::new(captured.stdout.clone()),
            Box::new(captured.stderr.clone()),
        );
        (Arc::new(Self { flags: self.cluster_flags().of_cluster(name).into(), ..ui }), captured)
    }

    /// Prints the output of a cluster under its name. With JSON, the caller prints the results.
    pub fn replay_cluster(&self, name: &str, captured: &Captured) {
        let stdout = if self.is_json() { String::new() } else { captured.stdout() };
        // The captured text is already sanitized, so any color code in it is ours.
        let stdout = mark_trusted_colours(&stdout);
        let stderr = mark_trusted_colours(&captured.stderr());
        let stdout = stdout.trim_matches('\n');
        let stderr = stderr.trim_matches('\n');
        let heading = format!("==> {name} <==");
        if self.options.quiet {
            stdout.lines().for_each(|line| self.data(&format!("{name}\t{line}")));
        } else if !stdout.is_empty() {
            self.data(&format!("{heading}\n{stdout}\n\n"));
        }
        // The streams may go to different places, and then each needs the name.
        let has_heading = !self.options.quiet && !stdout.is_empty() && self.can_refresh();
        if !stderr.is_empty() {
            self.eprint(&if has_heading { format!("{stderr}\n\n") } else { format!("{heading}\n{stderr}\n\n") });
        }
    }

    /// The `Ui` of a command that is only tried. It prints nothing and asks nothing.
    pub fn for_trial(flags: ClusterFlags) -> Arc<Self> {
        let sink = || Box::new(std::io::sink());
        let ui = Self::with_streams(OutputOptions::default(), Screen::plain(80), sink(), sink());
        Arc::new(Self { flags: flags.into(), trial: Some(AtomicBool::new(false)), ..ui })
    }

    pub fn is_trial(&self) -> bool {
        self.trial.is_some()
    }

    /// Whether this is a trial whose command needed an answer.
    pub fn has_skipped_question(&self) -> bool {
        self.trial.as_ref().is_some_and(|has_question| has_question.load(Ordering::Relaxed))
    }

    /// For tests: both streams are kept in memory.
    pub fn captured(options: OutputOptions, screen: Screen) -> (Arc<Self>, Captured) {
        let captured = Captured::default();
        let stdout = Box::new(captured.stdout.clone());
        let stderr = Box::new(captured.stderr.clone());
        (Arc::new(Self::with_streams(options, screen, stdout, stderr)), captured)
    }
}
