//! Renders the JSON reference as Markdown.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::shapes::{Shape, Shapes};
use crate::repo::reference::wrap;
use crate::repo::sources;

/// The contents of `formats.yaml`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Source {
    introduction: String,
    formats: Vec<Format>,
    stored: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Format {
    name: String,
    /// The commands that print it, and what its keys mean.
    text: String,
    /// If it is not empty, only these top-level keys are listed.
    #[serde(default)]
    only: Vec<String>,
    /// The types of keys that may be null or empty in the samples, or whose content is not listed. A nested key is `object.key`.
    #[serde(default)]
    types: BTreeMap<String, String>,
}

pub(super) fn render(source: &Source, shapes: &Shapes) -> String {
    let described: BTreeSet<&String> = source.formats.iter().map(|format| &format.name).collect();
    assert_eq!(described, shapes.0.keys().collect(), "formats.yaml and the commands' output differ");

    let mut blocks = vec![source.introduction.trim_end().to_owned()];
    let mut untyped = Vec::new();
    for format in &source.formats {
        let mut lines = Vec::new();
        list_keys(format, "", &shapes.0[&format.name], &mut lines, &mut untyped);
        blocks.extend([format!("## {}", format.name), wrap(&format.text, ""), lines.join("\n")]);
    }
    assert!(untyped.is_empty(), "add these keys to `types` in formats.yaml: {untyped:#?}");

    let stored: Vec<String> = list_stored_formats(source).iter().map(|name| format!("`{name}`")).collect();
    blocks.push("## Stored formats".to_owned());
    blocks.push(wrap(&source.stored.replace("{names}", &stored.join(", ")), ""));
    blocks.join("\n\n") + "\n"
}

/// Adds one list item for this object, and then those of the objects in it.
fn list_keys(format: &Format, path: &str, object: &Shape, lines: &mut Vec<String>, untyped: &mut Vec<String>) {
    let Shape::Object(keys) = object else { panic!("{}: `{path}` is not an object", format.name) };
    let mut keys: Vec<&(String, Shape)> = keys.iter().filter(|(key, _)| key != "schema").collect();
    if path.is_empty() && !format.only.is_empty() {
        let find =
            |wanted: &String| *keys.iter().find(|(key, _)| key == wanted).unwrap_or_else(|| panic!("no key {wanted}"));
        keys = format.only.iter().map(find).collect();
    }

    let mut entries = Vec::new();
    let mut nested = Vec::new();
    for (key, shape) in keys {
        let key_path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
        let declared = format.types.get(&key_path.replace("[]", ""));
        if let Some(declared) = declared {
            assert!(agrees(declared, shape), "{} {key_path} is not `{declared}`: {shape:?}", format.name);
        }
        let Some(name) = declared.cloned().or_else(|| name_type(shape)) else {
            untyped.push(format!("{} {key_path}", format.name));
            continue;
        };
        entries.push(if name == "string" { format!("`{key}`") } else { format!("`{key}` ({name})") });

        match shape {
            _ if declared.is_some() => {}
            Shape::Object(_) => nested.push((key_path, shape)),
            Shape::List(item) if matches!(**item, Shape::Object(_)) => nested.push((format!("{key_path}[]"), item)),
            _ => {}
        }
    }

    let label = if path.is_empty() { "Keys".to_owned() } else { format!("In `.{path}`") };
    lines.push(wrap(&format!("- {label}: {}", entries.join(", ")), "  "));
    for (path, shape) in nested {
        list_keys(format, &path, shape, lines, untyped);
    }
}

/// Whether a type in `formats.yaml` agrees with the output, as far as that has values.
fn agrees(declared: &str, shape: &Shape) -> bool {
    if ["any type", "like ", "as in "].iter().any(|reference| declared.starts_with(reference)) {
        return true;
    }

    let (kind, detail) = declared.split_once([' ', ',']).unwrap_or((declared, ""));
    match shape {
        Shape::Unknown => true,
        Shape::Scalar(name) => declared == *name,
        Shape::Document(_) => kind == "document",
        Shape::Object(keys) => {
            let mut named = detail.split('`').skip(1).step_by(2);
            kind == "object" && named.all(|name| keys.iter().any(|(key, _)| key == name))
        }
        Shape::List(_) if kind == "list" => true,
        Shape::List(item) => {
            kind.strip_suffix('s').is_some_and(|one| agrees(format!("{one} {detail}").trim_end(), item))
        }
    }
}

fn name_type(shape: &Shape) -> Option<String> {
    Some(match shape {
        Shape::Unknown => return None,
        Shape::Scalar(name) => (*name).to_owned(),
        Shape::Object(_) => "object".to_owned(),
        Shape::Document(name) => format!("[{name}](#{})", name.replace('/', "")),
        Shape::List(item) => match **item {
            Shape::Scalar(_) | Shape::Object(_) => format!("{}s", name_type(item)?),
            _ => format!("list of {}", name_type(item)?),
        },
    })
}

/// The formats that the source code names, and that no command prints.
fn list_stored_formats(source: &Source) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for file in sources::all() {
        for rest in file.text.split("\"etcdops/").skip(1) {
            let name = rest.split_once("/v").map_or("", |(name, _)| name);
            let is_name = !name.is_empty() && name.chars().all(|letter| letter.is_ascii_lowercase() || letter == '-');
            if is_name && !source.formats.iter().any(|format| format.name.starts_with(&format!("{name}/"))) {
                names.insert(name.to_owned());
            }
        }
    }
    names
}
