//! The options of a recovery, and which one is recommended.

use std::fmt::Display;

use serde::{Serialize, Serializer};

use super::FirstRepair;
use super::obstacle::Obstacle;
use crate::base::hint::{Command, Hint};
use crate::procedures::recovery::assess::{Loss, LossSize};
use crate::procedures::recovery::method::Method;

/// An option in the recovery menu.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Choice {
    #[serde(rename = "way")]
    pub method: Method,
    /// The complete description.
    pub what: String,
    /// A short imperative: `Rebuild from etcd-1 (force-new-cluster)`.
    #[serde(skip)]
    pub label: String,
    /// Replaces the label in the menu, where it has to differ from the full recovery with the same method.
    #[serde(skip)]
    pub menu_label: Option<String>,
    /// The full recovery has the same result, so the menu needs no row for it.
    #[serde(skip)]
    pub repeats_full: bool,
    /// A sentence that the label has no space for.
    #[serde(skip)]
    pub detail: Option<String>,
    #[serde(rename = "loses", serialize_with = "as_text")]
    pub loss: Loss,
    #[serde(serialize_with = "as_text")]
    pub command: Command,
    /// Why it cannot be done as things are.
    pub refused: Option<Obstacle>,
    /// The command for an operator who knows better.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "as_optional_text")]
    pub anyway: Option<Command>,
    /// Why it is not to be tried again, if it has just failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed: Option<String>,
    /// Whether it may be recommended.
    #[serde(skip)]
    pub sound: bool,
    /// A full recovery can begin with it, even if it is refused as a single method.
    #[serde(skip)]
    pub can_complete: bool,
    /// Its revision cannot be compared with those of the other options, which are therefore better.
    #[serde(skip)]
    pub is_last_resort: bool,
    /// The hosts on which it must start etcd with their own data.
    #[serde(skip)]
    pub starts: Vec<String>,
    /// The hosts to abandon for it.
    #[serde(skip)]
    pub without: Vec<String>,
    /// Hosts to be declared dead for it.
    #[serde(skip)]
    pub dead: Vec<String>,
    /// Guards to be accepted for it.
    #[serde(skip)]
    pub accept: Vec<String>,
    /// It starts from a backup with v2 data.
    #[serde(skip)]
    pub v2: bool,
}

/// The key that orders options from the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    is_last_resort: bool,
    loss: LossSize,
}

impl Choice {
    /// An available option that loses no data.
    pub(crate) fn new(method: Method, label: String, command: Command) -> Self {
        Self {
            method,
            what: label.clone(),
            label,
            menu_label: None,
            repeats_full: false,
            detail: None,
            command,
            loss: Loss::default(),
            sound: false,
            refused: None,
            anyway: None,
            failed: None,
            can_complete: false,
            is_last_resort: false,
            starts: Vec::new(),
            without: Vec::new(),
            dead: Vec::new(),
            accept: Vec::new(),
            v2: false,
        }
    }

    pub(super) fn with_detail(self, detail: Option<String>) -> Self {
        let what = match &detail {
            Some(detail) => format!("{}. {detail}", self.what),
            None => self.what.clone(),
        };
        Self { what, detail, ..self }
    }

    pub(super) fn add_args<'a>(&mut self, args: impl IntoIterator<Item = &'a str>) {
        self.command = std::mem::take(&mut self.command).args(args);
    }

    pub fn rank(&self) -> Rank {
        Rank { is_last_resort: self.is_last_resort, loss: self.loss.size() }
    }

    fn may_be_recommended(&self) -> bool {
        self.sound && self.refused.is_none() && self.failed.is_none()
    }
}

/// All options, ordered by increasing data loss, and the recommendation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Choices {
    pub all: Vec<Choice>,
    pub recommended: Option<usize>,
    /// The full recovery, which is offered before all others. It may use spare hosts, so `--yes` never chooses it.
    pub full: Option<Choice>,
    /// An action of the operator that is better than all of them.
    pub better: Option<Hint>,
    /// The repair that comes before all of them. `better` describes it.
    pub repair: Option<FirstRepair>,
}

impl Choices {
    /// The options that can be chosen.
    pub fn possible(&self) -> impl Iterator<Item = &Choice> {
        self.all.iter().filter(|choice| choice.refused.is_none())
    }

    /// The options that are listed.
    pub fn offered(&self) -> impl Iterator<Item = &Choice> {
        self.full.iter().chain(self.possible())
    }

    /// The options that have a row in the interactive menu.
    pub fn in_menu(&self) -> impl Iterator<Item = &Choice> {
        self.offered().filter(|choice| !choice.repeats_full || self.preferred() == Some(choice))
    }

    /// The option that is marked as recommended.
    pub fn preferred(&self) -> Option<&Choice> {
        if self.repair.is_some() {
            return None;
        }
        self.full.as_ref().filter(|full| full.sound).or_else(|| self.all.get(self.recommended?))
    }

    /// The recommended option, if it discards no data. No other option is chosen without a prompt.
    pub fn without_loss(&self) -> Option<&Choice> {
        self.recommended.map(|at| &self.all[at]).filter(|choice| choice.loss.is_nothing_or_saved())
    }

    /// Recommends this repair instead of any option. `--yes` may still try a start, because a log keeps showing a fault
    /// after its repair.
    pub fn put_first(&mut self, repair: FirstRepair) {
        if !repair.is_named_in(self.better.as_ref()) {
            self.better = Some(repair.describe().line(self.better.take().unwrap_or_default()));
        }

        for choice in self.all.iter_mut().chain(&mut self.full) {
            choice.sound &= choice.method == Method::Start;
        }
        self.recommend();
        self.repair = Some(repair);
    }

    /// Stops recommending the full recovery, and the single methods that `reason` also applies to.
    pub fn withdraw(&mut self, reason: Hint, is_affected: impl Fn(&Choice) -> bool) {
        self.better = Some(self.better.take().unwrap_or_default().line(reason));

        for choice in &mut self.all {
            if is_affected(choice) {
                choice.sound = false;
            }
        }
        if let Some(full) = &mut self.full {
            full.sound = false;
        }

        self.recommend();
    }

    /// Recommends the option that loses the least, unless only the operator can decide on it.
    pub fn recommend(&mut self) {
        // Options that cannot be recommended count too, so that nothing is recommended while another one loses less.
        let best_rank = self.offered().filter(|choice| choice.failed.is_none()).map(Choice::rank).min();
        let is_best = |choice: &Choice| choice.may_be_recommended() && Some(choice.rank()) == best_rank;

        self.recommended = self.all.iter().position(is_best);
        if let Some(full) = &mut self.full {
            full.sound = is_best(full);
        }
    }
}

fn as_text<S: Serializer>(value: &impl Display, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(value)
}

fn as_optional_text<'a, S: Serializer>(
    command: impl Into<Option<&'a Command>>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    command.into().map(Command::to_string).serialize(serializer)
}
