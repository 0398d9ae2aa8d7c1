//! The options of a recovery, and which one is recommended.

use std::collections::BTreeSet;
use std::fmt::Display;

use serde::{Serialize, Serializer};

use super::obstacle::Obstacle;
use crate::cluster::member::Id;
use crate::procedures::recovery::assess::Loss;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Way {
    /// Start what is stopped.
    Start,
    FromBackup,
    FromSurvivor,
    /// Restore all members from the database of one copy.
    FromCopy,
    /// Put data directories back that were moved aside.
    PutBack,
    /// Restore what can still be read of damaged data.
    Salvage,
    /// Regain quorum, repair or replace the other members, and take a backup.
    Full,
}

/// One way to recover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Choice {
    pub way: Way,
    /// The complete description.
    pub what: String,
    /// The row of the menu: `Rebuild from etcd-1 (force-new-cluster)`.
    #[serde(skip)]
    pub label: String,
    /// A sentence that the label has no space for.
    #[serde(skip)]
    pub detail: Option<String>,
    #[serde(rename = "loses", serialize_with = "as_text")]
    pub loss: Loss,
    pub command: String,
    /// Why it cannot be done as things are.
    pub refused: Option<Obstacle>,
    /// The command for an operator who knows better.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anyway: Option<String>,
    /// Why it is not to be tried again, if it has just failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed: Option<String>,
    /// Whether it may be recommended.
    #[serde(skip)]
    pub sound: bool,
    /// The hosts, separated by commas, or the backup that it starts from.
    #[serde(skip)]
    pub from: Option<String>,
    /// The cluster whose old data returns, if another one may have newer data: only the operator can decide on that.
    #[serde(skip)]
    pub of_cluster: Option<Id>,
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

impl Choice {
    /// A way that can be taken and loses nothing.
    pub(crate) fn new(way: Way, label: String, command: String) -> Self {
        Self {
            way,
            what: label.clone(),
            label,
            detail: None,
            command,
            loss: Loss::default(),
            sound: false,
            refused: None,
            anyway: None,
            failed: None,
            from: None,
            of_cluster: None,
            dead: Vec::new(),
            accept: Vec::new(),
            v2: false,
        }
    }

    pub(super) fn with_detail(self, detail: Option<String>) -> Self {
        let what = detail.as_ref().map_or(self.what.clone(), |detail| format!("{}. {detail}", self.what));
        Self { what, detail, ..self }
    }

    /// The key that orders options: those that can be chosen first, each group by its loss.
    pub(super) fn order(&self) -> (bool, (u64, u64, bool)) {
        (self.refused.is_some(), self.loss.size())
    }
}

/// Every way, the one that loses least first, and which one is recommended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Choices {
    pub all: Vec<Choice>,
    pub recommended: Option<usize>,
    /// The full recovery, which is offered before all others. It may use spare hosts, so `--yes` never chooses it.
    pub full: Option<Choice>,
    /// An action of the operator that is better than all of them.
    pub better: Option<String>,
}

/// A recovery that was tried a short time ago, and failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tried {
    pub way: Way,
    /// The hosts of an earlier attempt: with other hosts it may succeed.
    pub hosts: BTreeSet<String>,
    /// When it was tried, in words.
    pub words: String,
}

impl Tried {
    fn matches(&self, choice: &Choice) -> bool {
        let from = choice.from.as_deref().unwrap_or_default();
        self.way == choice.way && from.split(',').all(|host| self.hosts.contains(host))
    }
}

impl Choices {
    /// Marks ways that have just failed: they are not recommended again.
    pub fn leave_out(&mut self, tried: &[Tried]) {
        for choice in &mut self.all {
            let failed = tried.iter().find(|tried| tried.matches(choice));
            choice.failed = failed.map(|tried| tried.words.clone());
        }
        self.recommend();
    }

    /// The options that can be chosen.
    pub fn possible(&self) -> impl Iterator<Item = &Choice> {
        self.all.iter().filter(|choice| choice.refused.is_none())
    }

    /// The rows of the menu.
    pub fn offered(&self) -> impl Iterator<Item = &Choice> {
        self.full.iter().chain(self.possible())
    }

    /// The row that is marked as recommended.
    pub fn preferred(&self) -> Option<&Choice> {
        self.full.as_ref().filter(|full| full.sound).or_else(|| self.all.get(self.recommended?))
    }

    /// The recommended way, if it loses nothing: only that is taken without a question.
    pub fn without_loss(&self) -> Option<&Choice> {
        self.recommended.map(|at| &self.all[at]).filter(|choice| choice.loss.is_nothing())
    }

    /// Recommends the way that loses least, unless one that only a person can decide on, such as to give a host up, loses less.
    pub(super) fn recommend(&mut self) {
        let open = |at: &usize| self.all[*at].refused.is_none() && self.all[*at].failed.is_none();
        let best = (0..self.all.len()).filter(open).min_by_key(|at| (self.all[*at].loss.size(), !self.all[*at].sound));
        self.recommended = best.filter(|at| self.all[*at].sound);
    }
}

fn as_text<S: Serializer>(value: &impl Display, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(value)
}
