//! Builds the JSON patch that changes etcd's settings in a pod template, and the patch that reverts it.

use std::ops::Range;

use serde_json::{Value, json};

use super::{PodTemplate, items, text};
use crate::host::settings::env_var_name;

const UPDATE_STRATEGY: &str = "/spec/updateStrategy";
const WHEN_SCALED: &str = "/spec/persistentVolumeClaimRetentionPolicy/whenScaled";

/// Each operation first tests the value that it replaces, so a patch fails as a whole if the StatefulSet has changed.
pub struct TemplatePatch {
    /// The StatefulSet after the operations so far.
    object: Value,
    container: String,
    apply: Vec<Value>,
    revert: Vec<Value>,
}

/// A word of `command` or `args` with its new text.
struct ChangedWord {
    pointer: String,
    text: String,
}

impl PodTemplate {
    /// Starts an empty patch. Returns `None` if etcd reads a configuration file, and so ignores flags and variables.
    pub fn start_patch(&self) -> Option<TemplatePatch> {
        if self.setting("config-file").is_some() {
            return None;
        }
        let container = format!("/spec/template/spec/containers/{}", self.container_index);
        Some(TemplatePatch { object: self.object.clone(), container, apply: Vec::new(), revert: Vec::new() })
    }

    /// Whether the patch that these operations revert is in effect. It was applied as a whole, so its first test decides.
    pub fn needs_revert(&self, revert: &[Value]) -> bool {
        revert.first().is_some_and(|test| self.object.pointer(text(&test["path"])) == Some(&test["value"]))
    }

    /// The operations that let scaling delete the claims again, after a procedure has turned that off.
    pub fn revert_claim_retention(&self) -> Vec<Value> {
        if !self.deletes_claims_when_scaled() {
            return Vec::new();
        }
        vec![operation("test", WHEN_SCALED, &json!("Retain")), operation("replace", WHEN_SCALED, &json!("Delete"))]
    }
}

/// The part of a revert that resumes rolling updates.
pub fn keep_update_strategy(revert: &[Value]) -> Vec<Value> {
    revert.iter().filter(|operation| operation["path"] == UPDATE_STRATEGY).cloned().collect()
}

impl TemplatePatch {
    pub fn to_apply(&self) -> String {
        json!(self.apply).to_string()
    }

    pub fn list_revert(&self) -> &[Value] {
        &self.revert
    }

    /// Keeps Kubernetes from restarting the pods for this patch.
    pub fn suspend_updates(&mut self) {
        if self.get(UPDATE_STRATEGY)["type"] != "OnDelete" {
            self.replace(UPDATE_STRATEGY, &json!({"type": "OnDelete"}));
        }
    }

    /// Changes the flag if there is one, because etcd does not start with both a flag and its variable.
    pub fn set(&mut self, flag: &str, value: &str) {
        match self.replace_flag_in_word(flag, value) {
            Some(ChangedWord { pointer, text }) => self.replace(&pointer, &json!(text)),
            None => self.set_variable(&env_var_name(flag), value),
        }
    }

    /// Finds the word of the command line that has the flag's value, and computes its new text.
    fn replace_flag_in_word(&self, flag: &str, value: &str) -> Option<ChangedWord> {
        let name = format!("--{flag}");
        for list in ["command", "args"] {
            let pointer = format!("{}/{list}", self.container);

            for (index, word) in items(self.get(&pointer)).map(text).enumerate() {
                if word == name {
                    return Some(ChangedWord { pointer: format!("{pointer}/{}", index + 1), text: value.to_owned() });
                }
                if let Some(range) = find_flag_value(word, &name) {
                    let mut changed = word.to_owned();
                    changed.replace_range(range, value);
                    return Some(ChangedWord { pointer: format!("{pointer}/{index}"), text: changed });
                }
            }
        }
        None
    }

    fn set_variable(&mut self, name: &str, value: &str) {
        let pointer = format!("{}/env", self.container);
        let variable = json!({"name": name, "value": value});
        let Some(variables) = self.get(&pointer).as_array() else {
            return self.add(&pointer, &json!([variable]));
        };

        match variables.iter().rposition(|known| known["name"] == name) {
            Some(index) => self.replace(&format!("{pointer}/{index}"), &variable),
            None => self.add(&format!("{pointer}/{}", variables.len()), &variable),
        }
    }

    fn get(&self, pointer: &str) -> &Value {
        self.object.pointer(pointer).unwrap_or(&Value::Null)
    }

    fn replace(&mut self, path: &str, value: &Value) {
        let Some(place) = self.object.pointer_mut(path) else { return };
        let old = std::mem::replace(place, value.clone());
        self.apply.extend([operation("test", path, &old), operation("replace", path, value)]);
        self.revert.splice(..0, [operation("test", path, value), operation("replace", path, &old)]);
    }

    fn add(&mut self, path: &str, value: &Value) {
        let (parent, key) = path.rsplit_once('/').unwrap_or_default();
        match self.object.pointer_mut(parent) {
            Some(Value::Array(list)) => list.push(value.clone()),
            Some(Value::Object(map)) => drop(map.insert(key.to_owned(), value.clone())),
            _ => return,
        }
        self.apply.push(operation("add", path, value));
        self.revert.splice(..0, [operation("test", path, value), json!({"op": "remove", "path": path})]);
    }
}

fn operation(name: &str, path: &str, value: &Value) -> Value {
    json!({"op": name, "path": path, "value": value})
}

/// The position of the value in `--flag=VALUE` or `--flag VALUE`. The word may be a whole script.
fn find_flag_value(word: &str, name: &str) -> Option<Range<usize>> {
    let ends = word.rmatch_indices(name).map(|(start, _)| start + name.len());
    let start = ends.into_iter().find(|end| word[*end..].starts_with(['=', ' ']))? + 1;
    let length = word[start..].find(char::is_whitespace).unwrap_or(word.len() - start);
    Some(start..start + length)
}
