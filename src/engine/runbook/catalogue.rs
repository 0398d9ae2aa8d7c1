//! Loads runbooks from the binary, the team's directory, the user's directory or a path. Files are read up front, so
//! that planning needs no I/O.

mod local_steps;
mod overrides;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, OnceLock};

use super::document::Document;
use super::embedded::{EMBEDDED, PARTS};
use super::lint::find_unevaluated_expressions;
use super::parse::parse_runbook;
use super::public::PUBLIC;
use super::types::{Source, SourceKind};
use crate::base::sort::CollectMap;
use crate::base::suggest::{closest_match, describes_deletion};
use crate::base::yaml::{Diagnostic, SourceFile, render};

/// The source of a runbook.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunbookOrigin {
    /// Compiled into the binary.
    Embedded,
    /// In the directory that the inventory names. It overrides a built-in runbook of the same name.
    Team(PathBuf),
    /// In the user's directory. It overrides a built-in or a team's runbook of the same name.
    User(PathBuf),
    /// Named by its path.
    Path(PathBuf),
}

impl std::fmt::Display for RunbookOrigin {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Embedded => out.write_str("built in"),
            Self::Team(path) | Self::User(path) | Self::Path(path) => write!(out, "{}", path.display()),
        }
    }
}

/// One runbook of the catalogue.
#[derive(Clone, Debug)]
pub struct CatalogueEntry {
    pub name: String,
    pub origin: RunbookOrigin,
    /// The file overrides a built-in runbook of the same name.
    pub is_override: bool,
    /// The team's file that this personal one overrides.
    pub hidden_team_file: Option<PathBuf>,
    pub source: SourceFile,
    /// A built-in runbook is parsed on first use, because a command needs only a few of them.
    pub(crate) parsed: Arc<OnceLock<Result<Document, Vec<Diagnostic>>>>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CatalogueError {
    #[error("runbook `{name}` not found{}", suggestion.as_ref().map_or_else(|| "; `etcdops runbooks list` shows them".to_owned(), |suggestion| format!("; did you mean `{suggestion}`?")))]
    Unknown { name: String, suggestion: Option<String> },
    /// `text` holds the rendered diagnostics.
    #[error("runbook `{name}` is invalid:\n{text}")]
    Broken { name: String, text: String },
    #[error("`{name}` cannot be used alone because it relies on the checks of the runbook that includes it")]
    Part { name: String },
    #[error("cannot read {}: {reason}", path.display())]
    Unreadable { path: PathBuf, reason: String },
}

/// All runbooks by name.
#[derive(Clone, Debug)]
pub struct Catalogue {
    entries: BTreeMap<String, CatalogueEntry>,
    /// Parts can be loaded by name, but are not listed.
    parts: BTreeMap<String, CatalogueEntry>,
    /// The built-in runbooks that the user overrides, by [`overrides::fallback_name`].
    fallbacks: BTreeMap<String, CatalogueEntry>,
    /// Why an include cannot use an override, by the name of its fallback.
    override_errors: BTreeMap<String, String>,
}

impl Catalogue {
    /// The embedded runbooks alone.
    pub fn embedded() -> Self {
        let entry = |(name, text): &(&str, &str)| {
            let name = (*name).to_owned();
            let source = SourceFile::new(format!("{name}.yaml"), *text);
            (
                name.clone(),
                CatalogueEntry {
                    name,
                    origin: RunbookOrigin::Embedded,
                    is_override: false,
                    hidden_team_file: None,
                    source,
                    parsed: Arc::default(),
                },
            )
        };
        Self {
            entries: EMBEDDED.iter().map(entry).collect_map(),
            parts: PARTS.iter().map(entry).collect_map(),
            fallbacks: BTreeMap::new(),
            override_errors: BTreeMap::new(),
        }
    }

    /// Loads the built-in runbooks and those in the user's directory, which need not exist. An invalid file becomes an
    /// entry with errors.
    pub fn open(dir: &Path) -> Result<Self, CatalogueError> {
        Self::open_with_team(dir, None)
    }

    /// Like [`Catalogue::open`], with the team's directory. The caller has checked who can write to it.
    pub fn open_with_team(dir: &Path, team: Option<&Path>) -> Result<Self, CatalogueError> {
        // A command may plan several runs, and parsing takes much longer than cloning.
        static BUILT_IN: LazyLock<Catalogue> = LazyLock::new(Catalogue::embedded);
        let mut catalogue = BUILT_IN.clone();

        if let Some(team) = team {
            for path in list_runbook_files(team).map_err(|error| to_read_error(team, &error))? {
                catalogue.add(&path, RunbookOrigin::Team(path.clone()))?;
            }
        }

        let personal_files = match list_runbook_files(dir) {
            Ok(_) if team.is_some_and(|team| is_same_directory(team, dir)) => Vec::new(),
            Ok(files) => files,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
            Err(error) => return Err(to_read_error(dir, &error)),
        };
        for path in personal_files {
            catalogue.add(&path, RunbookOrigin::User(path.clone()))?;
        }

        catalogue.resolve_overrides();
        Ok(catalogue)
    }

    /// Treats the argument as a path if it contains `/` or has a YAML extension.
    pub fn find(&mut self, name_or_path: &str) -> Result<&CatalogueEntry, CatalogueError> {
        let path = PathBuf::from(name_or_path);
        if self.parts.contains_key(name_or_path) && !path.exists() {
            return Err(CatalogueError::Part { name: name_or_path.to_owned() });
        }
        if name_or_path.contains('/') || is_yaml(&path) {
            let name = self.add(&path, RunbookOrigin::Path(path.clone()))?;
            self.redirect_incompatible(&name);
            self.redirect_invalid();
            return self.entry(&name);
        }
        self.entry(name_or_path)
    }

    /// Like [`Catalogue::find`], but also finds parts, which can be shown but not run.
    pub fn find_including_parts(&mut self, name_or_path: &str) -> Result<&CatalogueEntry, CatalogueError> {
        if self.parts.contains_key(name_or_path) { self.entry(name_or_path) } else { self.find(name_or_path) }
    }

    /// Returns a parsed runbook. A path is found only after [`Catalogue::find`] has read it.
    pub fn load(&self, name: &str) -> Result<&Document, CatalogueError> {
        let entry = self.entry(name)?;
        entry.document().map_err(|found| CatalogueError::Broken {
            name: name.to_owned(),
            text: render(found, &entry.source, false, None),
        })
    }

    /// Returns the entry even if its runbook is invalid.
    pub fn entry(&self, name: &str) -> Result<&CatalogueEntry, CatalogueError> {
        let found = [&self.entries, &self.parts, &self.fallbacks].into_iter().find_map(|entries| entries.get(name));
        found.ok_or_else(|| CatalogueError::Unknown {
            name: name.to_owned(),
            suggestion: closest_match(name, self.names().chain(self.parts.keys().map(String::as_str)))
                .filter(|near| !describes_deletion(near))
                .map(str::to_owned),
        })
    }

    /// The warnings for a plan that has loaded this runbook.
    pub fn list_plan_warnings(&self, name: &str) -> Vec<String> {
        let document = self.entries.get(name).and_then(CatalogueEntry::custom_document);
        let unevaluated = document.into_iter().flat_map(find_unevaluated_expressions);
        self.describe_use(name).into_iter().chain(unevaluated.map(|warning| warning.to_string())).collect()
    }

    /// All names, sorted.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.entries.keys().map(String::as_str)
    }

    /// All entries by name.
    pub fn entries(&self) -> impl Iterator<Item = &CatalogueEntry> {
        self.entries.values()
    }

    /// Adds a file and returns its name in the catalogue. That is the file stem in the team's and the user's
    /// directory, and the path elsewhere.
    fn add(&mut self, path: &Path, origin: RunbookOrigin) -> Result<String, CatalogueError> {
        let shown = path.display().to_string();
        let is_in_directory = matches!(origin, RunbookOrigin::Team(_) | RunbookOrigin::User(_));
        let name = if is_in_directory {
            path.file_stem().map_or_default(|stem| stem.to_string_lossy().into_owned())
        } else {
            shown.clone()
        };

        let (source, document) = match SourceFile::read_bytes(path) {
            Ok(bytes) => match SourceFile::from_bytes(&shown, &bytes) {
                Ok(source) => (source.clone(), parse_runbook(source)),
                Err(invalid) => (invalid.source, Err(vec![invalid.problem])),
            },
            // One such file must not disable the other runbooks.
            Err(error) if is_in_directory => {
                let source = SourceFile::new(shown, "");
                let found = Diagnostic::at(&source, 0..0, format!("cannot read the file: {error}"));
                (source, Err(vec![found]))
            }
            Err(error) => return Err(to_read_error(path, &error)),
        };

        let is_override = EMBEDDED.iter().any(|(embedded, _)| *embedded == name);
        let kind = if is_override { SourceKind::Override } else { SourceKind::Custom };
        let mut document = with_source(document, Source { kind, file: Some(origin.to_string()) });
        if let Ok(document) = &mut document {
            // A run may be resumed from another directory.
            let lasting_name = if is_in_directory { name.clone() } else { to_absolute_path(path)? };
            local_steps::mark_local_steps(&mut document.runbook.steps, &lasting_name);
        }

        let hidden_team_file = match (&origin, self.entries.get(&name).map(|known| &known.origin)) {
            (RunbookOrigin::User(_), Some(RunbookOrigin::Team(file))) => Some(file.clone()),
            _ => None,
        };
        let parsed = Arc::new(document.into());
        let entry = CatalogueEntry { name: name.clone(), origin, is_override, hidden_team_file, source, parsed };
        let replaced = self.entries.insert(name.clone(), entry);
        if let Some(built_in) = replaced.filter(|replaced| replaced.origin == RunbookOrigin::Embedded) {
            self.fallbacks.insert(overrides::fallback_name(&name), built_in);
        }
        Ok(name)
    }
}

impl CatalogueEntry {
    /// The runbook, or its parse errors.
    pub fn document(&self) -> Result<&Document, &Vec<Diagnostic>> {
        let built_in = Source { kind: SourceKind::BuiltIn, file: None };
        self.parsed.get_or_init(|| with_source(parse_runbook(self.source.clone()), built_in)).as_ref()
    }

    fn document_mut(&mut self) -> Option<&mut Document> {
        self.document().ok()?;
        Arc::make_mut(&mut self.parsed).get_mut()?.as_mut().ok()
    }

    /// Whether lists for operators show it. The user's and the team's files are always listed.
    pub fn is_listed(&self) -> bool {
        self.origin != RunbookOrigin::Embedded || PUBLIC.runbooks.has(&self.name)
    }

    /// Whether it is built in, and a later release may change or remove it.
    pub fn is_internal(&self) -> bool {
        self.origin == RunbookOrigin::Embedded && !PUBLIC.has_runbook(&self.name)
    }

    /// Whether it is built in, and a later release may change or remove this parameter.
    pub fn is_internal_parameter(&self, parameter: &str) -> bool {
        self.origin == RunbookOrigin::Embedded && !PUBLIC.has_runbook_parameter(&self.name, parameter)
    }

    pub fn is_from_team(&self) -> bool {
        matches!(self.origin, RunbookOrigin::Team(_))
    }

    /// The parsed file, unless the runbook is built in.
    pub fn custom_document(&self) -> Option<&Document> {
        self.document().ok().filter(|_| self.origin != RunbookOrigin::Embedded)
    }

    /// The note for each use of a runbook that replaces the team's or the built-in one.
    pub fn override_note(&self) -> Option<String> {
        if let Some(team_file) = &self.hidden_team_file {
            return Some(format!("{} overrides the team's runbook {}", self.origin, team_file.display()));
        }
        self.is_override.then(|| format!("{} overrides the built-in runbook `{}`", self.origin, self.name))
    }
}

fn with_source(parsed: Result<Document, Vec<Diagnostic>>, source: Source) -> Result<Document, Vec<Diagnostic>> {
    let mut document = parsed?;
    document.runbook.source = source;
    Ok(document)
}

/// The YAML files in a directory, sorted.
pub fn list_runbook_files(dir: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for file in std::fs::read_dir(dir)? {
        let path = file?.path();
        if is_yaml(&path) {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

fn is_same_directory(one: &Path, other: &Path) -> bool {
    matches!((one.canonicalize(), other.canonicalize()), (Ok(one), Ok(other)) if one == other)
}

fn to_absolute_path(path: &Path) -> Result<String, CatalogueError> {
    let absolute = std::path::absolute(path).map_err(|error| to_read_error(path, &error))?;
    Ok(absolute.display().to_string())
}

fn is_yaml(path: &Path) -> bool {
    matches!(path.extension().and_then(|end| end.to_str()), Some("yaml" | "yml"))
}

fn to_read_error(path: &Path, error: &std::io::Error) -> CatalogueError {
    CatalogueError::Unreadable { path: path.to_owned(), reason: error.to_string() }
}
