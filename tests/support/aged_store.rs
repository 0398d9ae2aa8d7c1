//! Gives a backup store a past.

use std::fs;
use std::path::Path;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

/// The entries of a cluster's directory, including hidden ones, sorted by name.
pub fn list_entries(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let mut names: Vec<String> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// Adds `count` copies of the oldest backup in a cluster's directory, one for each hour before it. Returns their names,
/// the newest first.
pub fn add_hourly_backups(directory: &Path, count: i64) -> Vec<String> {
    let oldest = list_entries(directory).into_iter().find(|name| !name.starts_with('.')).unwrap();
    let original = directory.join(oldest);
    let mut manifest: Value = serde_json::from_slice(&fs::read(original.join("manifest.json")).unwrap()).unwrap();
    let taken: Timestamp = manifest["taken"].as_str().unwrap().parse().unwrap();
    let file = manifest["file"].as_str().unwrap().to_owned();
    // Only the data is copied.
    manifest.as_object_mut().unwrap().remove("attachments");

    let mut names = Vec::new();
    for hours in 1..=count {
        let earlier = taken - SignedDuration::from_hours(hours);
        let run = earlier.strftime("%Y-%m-%d-%H%M-aaaa").to_string();
        let name = format!("{run}-snapshot");
        manifest["name"] = json!(name);
        manifest["run"] = json!(run);
        manifest["taken"] = json!(earlier.to_string());

        let copy = directory.join(&name);
        fs::create_dir(&copy).unwrap();
        fs::copy(original.join(&file), copy.join(&file)).unwrap();
        fs::write(copy.join("manifest.json"), manifest.to_string()).unwrap();
        names.push(name);
    }
    names
}
