//! Removes the keys of other programs from S3 listings.
//!
//! `object_store` rejects a whole page if one key has a control character or a segment that is empty, `.` or `..`.
//! All of these are valid in S3.

use crate::procedures::backup::store::backup_list::is_name;

/// The prefix of a ListObjectsV2 request. Returns `None` for any other request.
pub(super) fn listed_prefix(uri: &http::Uri) -> Option<String> {
    let pairs = || url::form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    pairs().find(|(name, _)| name == "list-type")?;
    pairs().find(|(name, _)| name == "prefix").map(|(_, prefix)| prefix.into_owned())
}

/// The XML page without the objects whose keys etcdops cannot have written.
pub(super) fn remove_from_page(page: &str, prefix: &str) -> String {
    // The prefix may be escaped in the XML, so it is skipped by its number of segments.
    let depth = prefix.matches('/').count();
    let is_foreign = |key: &str| !key.split('/').skip(depth).all(|name| is_name(name.trim_start_matches('.')));
    let mut parts = page.split("<Contents>");
    let mut filtered = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let key = part.split_once("<Key>").and_then(|(_, rest)| rest.split_once("</Key>"));
        match (key, part.split_once("</Contents>")) {
            (Some((key, _)), Some((_, rest))) if is_foreign(key) => filtered.push_str(rest),
            _ => filtered.extend(["<Contents>", part]),
        }
    }
    filtered
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_keys_are_removed_and_the_rest_of_the_page_stays() {
        let page = |keys: &[&str]| {
            let objects: String = keys
                .iter()
                .map(|key| format!("<Contents><Key>r&amp;d/c/{key}</Key><Size>1</Size></Contents>"))
                .collect();
            format!("<Result>{objects}<NextContinuationToken>t</NextContinuationToken></Result>")
        };
        let own = ["b/.made-by-etcdops", "b/manifest.json"];
        for foreign in ["notes&#xD;", "a\tb", "/x", "b//x", "../x", "b/./x", "b/manifest.json/", ""] {
            assert_eq!(remove_from_page(&page(&[foreign, own[0], own[1], foreign]), "r&d/c/"), page(&own), "{foreign}");
        }
    }
}
