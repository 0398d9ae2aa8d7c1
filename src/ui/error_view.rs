//! An error for people: the attempt and its place, the response, its meaning, the next command.

use super::{SCREEN_LINES, Ui, text};
use crate::base::hint::{Hint, NextStep, etcdops};

/// The parts of an error, outermost first.
#[derive(Clone, Copy, Debug)]
pub struct ErrorView<'a> {
    pub what: &'a str,
    pub causes: &'a [String],
    pub hint: Option<&'a Hint>,
    pub exhibit: Option<&'a str>,
}

/// Where the operator finds what a short error leaves out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Details {
    /// Nothing was changed, so the command can be repeated.
    InVerboseOutput,
    InRunRecord,
}

impl Details {
    pub(super) const fn describe(self) -> &'static str {
        match self {
            Self::InVerboseOutput => "(Add -v for details and other options.)",
            Self::InRunRecord => "(`runs show` has details and other options.)",
        }
    }
}

/// An error as it is printed. Each part can have several lines.
struct WrappedError {
    head: Vec<String>,
    causes: Vec<String>,
    tail: Vec<String>,
}

impl WrappedError {
    fn count_lines(&self) -> usize {
        self.head.iter().chain(&self.causes).chain(&self.tail).map(|part| part.lines().count()).sum()
    }

    /// Omits the later causes, except for the last, which is the state of the cluster.
    fn fit_to_screen(&mut self) {
        let mut omitted = 0;
        while self.count_lines() + usize::from(omitted > 0) > SCREEN_LINES && self.causes.len() > 2 {
            omitted += self.causes.remove(self.causes.len() - 2).lines().count();
        }
        if omitted > 0 {
            self.causes.insert(self.causes.len() - 1, format!("  ... ({})", text::count(omitted, "more line")));
        }
    }

    fn join(self) -> String {
        [self.head, self.causes, self.tail].concat().join("\n")
    }
}

impl Ui {
    /// Prints an error on stderr.
    pub fn error(&self, view: ErrorView<'_>) {
        self.eprint(&self.wrap_error(&self.paint_stderr().red("error:"), view).join());
    }

    /// Like `error`, but on one screen and with one next step, unless the operator has asked for more.
    pub fn error_with_next_step(&self, view: ErrorView<'_>, details: Details) {
        if self.shows_alternatives() {
            return self.error(view);
        }

        let hint = view.hint.map(|hint| self.cluster_flags().adapt(hint));
        let NextStep { step, alternatives } = hint.unwrap_or_default().split_next_step();
        let hint = Some(&step).filter(|step| !step.is_empty());

        let paint = self.paint_stderr();
        let mut wrapped = self.wrap_error(&paint.red("error:"), ErrorView { hint, ..view });
        if !alternatives.is_empty() || wrapped.count_lines() > SCREEN_LINES {
            wrapped.tail.push(paint.dim(details.describe()));
        }
        wrapped.fit_to_screen();
        self.eprint(&wrapped.join());
    }

    /// Prints what a paused run waits for, which is not an error.
    pub fn report_pause(&self, view: ErrorView<'_>) {
        self.eprint(&self.wrap_error(&self.paint_stderr().yellow("paused:"), view).join());
    }

    fn wrap_error(&self, label: &str, view: ErrorView<'_>) -> WrappedError {
        let exhibit = view.exhibit.map(|shown| format!("{}\n", shown.trim_end()));
        let mut head = Vec::from_iter(exhibit);
        head.push(self.wrap_for_stderr(&format!("{label} "), &text::escape_controls(view.what)));

        let causes = view.causes.iter().map(|cause| {
            let (indent, body) = cause.strip_prefix("- ").map_or(("  ", cause.as_str()), |item| ("  - ", item));
            self.wrap_for_stderr(indent, &text::escape_controls(body))
        });

        let hint_label = format!("{} ", self.paint_stderr().cyan("hint:"));
        let hint = view.hint.map(|hint| self.wrap_for_stderr(&hint_label, &self.adapt_hint(hint)));
        WrappedError { head, causes: causes.collect(), tail: Vec::from_iter(hint) }
    }

    /// Reports a bug in etcdops itself.
    pub fn report_bug(&self, what: &str) {
        let version = env!("CARGO_PKG_VERSION");
        let hint = Hint::text("run the command again with -vv and report the output")
            .line(Hint::when("to find interrupted runs", etcdops("runs list")));
        self.error(ErrorView {
            what: &format!("this is a bug in etcdops {version}: {what}"),
            causes: &[],
            hint: Some(&hint),
            exhibit: None,
        });
    }
}

#[cfg(test)]
mod tests {
    use crate::ui::screen::Screen;
    use crate::ui::{OutputOptions, Ui};

    use super::{Details, ErrorView, Hint, etcdops};

    fn print_refusal(verbose: u8) -> String {
        let (ui, captured) = Ui::captured(OutputOptions { verbose, ..OutputOptions::default() }, Screen::plain(80));
        let mut causes: Vec<String> = (1..=40).map(|number| format!("- host-{number} is full")).collect();
        causes.push("nothing was changed".to_owned());
        let abandon = Hint::when("abandon it", etcdops("recover").args(["--without", "host-1"]));
        let hint = Hint::from(etcdops("clean").arg("host-1")).or(abandon);
        let view = ErrorView { what: "cannot recover", causes: &causes, hint: Some(&hint), exhibit: None };

        ui.error_with_next_step(view, Details::InVerboseOutput);
        captured.stderr()
    }

    #[test]
    fn a_long_error_fits_on_one_screen_with_one_step() {
        let shown = print_refusal(0);
        assert_eq!(shown.lines().count(), 23, "{shown}");
        let end = "  - host-18 is full
  ... (22 more lines)
  nothing was changed
hint: etcdops clean host-1
(Add -v for details and other options.)
";
        assert!(shown.ends_with(end), "{shown}");
    }

    #[test]
    fn verbose_output_omits_nothing() {
        let shown = print_refusal(1);
        assert!(shown.contains("host-40") && shown.ends_with("etcdops recover --without host-1\n"), "{shown}");
    }

    #[test]
    fn an_error_shows_all_its_parts_wrapped_between_words() {
        let (ui, captured) = Ui::captured(OutputOptions::default(), Screen::plain(60));
        ui.error(ErrorView {
            what: "cannot stop unit etcd on tools-k8s-etcd-01.tools.eqiad.wmflabs",
            causes: &["sudo: a password is required".to_owned()],
            hint: Some(&Hint::text("`-K` asks for the sudo password")),
            exhibit: None,
        });
        assert_eq!(
            captured.stderr(),
            "\
error: cannot stop unit etcd on
       tools-k8s-etcd-01.tools.eqiad.wmflabs
  sudo: a password is required
hint: `-K` asks for the sudo password
"
        );
    }
}
