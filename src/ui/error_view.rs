//! An error for people: the attempt and its place, the response, its meaning, the next command.

use super::{Ui, text};

/// The parts of an error, outermost first.
#[derive(Clone, Copy, Debug)]
pub struct ErrorView<'a> {
    pub what: &'a str,
    pub causes: &'a [String],
    pub hint: Option<&'a str>,
    pub exhibit: Option<&'a str>,
}

impl Ui {
    /// Prints an error on stderr.
    pub fn error(&self, view: ErrorView<'_>) {
        self.print_ending(&self.paint_stderr().red("error:"), view);
    }

    /// Prints what a paused run waits for, which is not an error.
    pub fn paused(&self, view: ErrorView<'_>) {
        self.print_ending(&self.paint_stderr().yellow("paused:"), view);
    }

    fn print_ending(&self, label: &str, view: ErrorView<'_>) {
        let paint = self.paint_stderr();
        let exhibit = view.exhibit.map(|shown| format!("{}\n", shown.trim_end()));
        let mut parts = Vec::from_iter(exhibit);
        parts.push(self.wrap_for_stderr(&format!("{label} "), &text::escape_controls(view.what)));
        parts.extend(view.causes.iter().map(|cause| {
            let (head, body) = cause.strip_prefix("- ").map_or(("  ", cause.as_str()), |item| ("  - ", item));
            self.wrap_for_stderr(head, &text::escape_controls(body))
        }));
        parts.extend(
            view.hint.map(|hint| self.wrap_for_stderr(&format!("{} ", paint.cyan("hint:")), &self.adapt_hint(hint))),
        );
        self.eprint(&parts.join("\n"));
    }

    /// Reports a bug in etcdops itself.
    pub fn bug(&self, what: &str) {
        let version = env!("CARGO_PKG_VERSION");
        self.error(ErrorView {
            what: &format!("this is a bug in etcdops {version}: {what}"),
            causes: &[],
            hint: Some(
                "run the command again with -vv and report the output\nto find interrupted runs: etcdops runs list",
            ),
            exhibit: None,
        });
    }
}

#[cfg(test)]
mod tests {
    use crate::ui::screen::Screen;
    use crate::ui::{OutputOptions, Ui};

    use super::ErrorView;

    #[test]
    fn shows_all_parts_and_wraps_between_words() {
        let (ui, captured) = Ui::captured(OutputOptions::default(), Screen::plain(60));
        ui.error(ErrorView {
            what: "cannot stop unit etcd on tools-k8s-etcd-01.tools.eqiad.wmflabs",
            causes: &["sudo: a password is required".to_owned()],
            hint: Some("`-K` asks for the sudo password"),
            exhibit: None,
        });
        assert_eq!(
            captured.talk(),
            "\
error: cannot stop unit etcd on
       tools-k8s-etcd-01.tools.eqiad.wmflabs
  sudo: a password is required
hint: `-K` asks for the sudo password
"
        );
    }
}
