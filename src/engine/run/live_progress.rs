//! The current waits and transfers of a run, in a small file next to its journal, for `runs show --follow` in another session.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use jiff::{SignedDuration, Timestamp};

use crate::base::files::write_cache;
use crate::base::ownership::{self, Kind};
use crate::engine::event::{Event, EventKind, Renderer};

/// The file name in the run's directory.
pub const FILE: &str = "present.json";

const MIN_WRITE_INTERVAL: SignedDuration = SignedDuration::from_millis(300);

/// Passes all events to another renderer, and keeps the file up to date.
pub struct ProgressWriter<'a> {
    inner: Box<dyn Renderer + 'a>,
    file: PathBuf,
    /// The latest wait or transfer event of each host.
    latest: BTreeMap<Option<String>, Event>,
    written_at: Timestamp,
}

impl<'a> ProgressWriter<'a> {
    pub fn new(inner: Box<dyn Renderer + 'a>, dir: &Path) -> Self {
        Self { inner, file: dir.join(FILE), latest: BTreeMap::new(), written_at: Timestamp::MIN }
    }

    fn write(&mut self, at: Timestamp) {
        self.written_at = at;
        let all: Vec<&Event> = self.latest.values().collect();
        let text = serde_json::to_vec(&all).expect("events have text keys");
        // The file is only for other sessions: the run must not fail because of it.
        let _ = write_cache(&self.file, &text);
    }
}

impl Renderer for ProgressWriter<'_> {
    fn show(&mut self, event: &Event) {
        self.inner.show(event);
        match &event.kind {
            EventKind::Waiting { host, .. } | EventKind::Progress { host, .. } => {
                self.latest.insert(host.clone(), event.clone());
                if event.at.duration_since(self.written_at) >= MIN_WRITE_INTERVAL {
                    self.write(event.at);
                }
            }
            EventKind::CallStarted { host, .. } | EventKind::CallEnded { host, .. }
                if self.latest.remove(host).is_some() =>
            {
                self.write(event.at);
            }
            EventKind::StepEnded { .. } | EventKind::HookEnded { .. } if !self.latest.is_empty() => {
                self.latest.clear();
                self.write(event.at);
            }
            _ => {}
        }
    }
}

impl Drop for ProgressWriter<'_> {
    fn drop(&mut self) {
        let _ = ownership::delete(&self.file, Kind::RunFile);
    }
}

/// The current waits and transfers of a run.
pub fn read(dir: &Path) -> Vec<Event> {
    let text = std::fs::read_to_string(dir.join(FILE)).unwrap_or_default();
    serde_json::from_str(&text).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    struct NullRenderer;

    impl Renderer for NullRenderer {
        fn show(&mut self, _event: &Event) {}
    }

    fn event_at(milliseconds: i64, kind: EventKind) -> Event {
        let at = Timestamp::from_millisecond(milliseconds).unwrap();
        Event { seq: 0, at, kind }
    }

    #[test]
    fn the_file_has_the_last_progress_of_each_host_until_its_call_ends() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("journal.jsonl"), r#"{"schema":"etcdops/journal/v1"}"#).unwrap();
        let mut present = ProgressWriter::new(Box::new(NullRenderer), dir.path());
        let sent = |host: &str, done| EventKind::Progress {
            step: "upload".to_owned(),
            host: Some(host.to_owned()),
            done,
            total: Some(9),
        };
        assert_eq!(read(dir.path()), []);
        present.show(&event_at(0, sent("a", 1)));
        present.show(&event_at(100, sent("b", 1)));
        assert_eq!(read(dir.path()).len(), 1, "not at each byte");
        present.show(&event_at(400, sent("a", 5)));
        let kinds: Vec<EventKind> = read(dir.path()).into_iter().map(|event| event.kind).collect();
        assert_eq!(kinds, [sent("a", 5), sent("b", 1)]);
        let ended = EventKind::CallEnded {
            step: "upload".to_owned(),
            host: Some("a".to_owned()),
            end: crate::engine::event::CallEnd::Done { output: serde_json::Value::Null, already: false },
        };
        present.show(&event_at(500, ended));
        assert_eq!(read(dir.path()).len(), 1);
        drop(present);
        assert!(!dir.path().join(FILE).exists());
    }
}
