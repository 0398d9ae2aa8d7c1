//! Finds archived objects in S3 listings. `object_store` drops the storage class.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// The storage classes whose objects must be restored before they can be read.
const ARCHIVE_CLASSES: [&str; 2] = ["GLACIER", "DEEP_ARCHIVE"];

/// The storage class of each archived object that a client has seen, by its key below the listed prefix.
#[derive(Clone, Debug, Default)]
pub(super) struct ArchivedObjects(Arc<Mutex<BTreeMap<String, &'static str>>>);

impl ArchivedObjects {
    pub(super) fn add_from_page(&self, page: &str, prefix: &str) {
        // The prefix may be escaped in the XML, so it is skipped by its number of segments.
        let depth = prefix.matches('/').count();
        let mut archived = self.0.lock().unwrap_or_else(PoisonError::into_inner);

        for object in page.split("<Contents>").skip(1) {
            let class = read_element(object, "StorageClass");
            let Some(class) = ARCHIVE_CLASSES.into_iter().find(|archive| class == Some(archive)) else { continue };
            if let Some(key) = read_element(object, "Key").and_then(|key| key.splitn(depth + 1, '/').last()) {
                archived.insert(key.to_owned(), class);
            }
        }
    }

    pub(super) fn take(&self) -> BTreeMap<String, &'static str> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// The text of the first XML element with this name.
pub(super) fn read_element<'x>(xml: &'x str, name: &str) -> Option<&'x str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    Some(rest.split_once(&format!("</{name}>"))?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_classes_that_need_a_restore_are_archives() {
        let page: String = ["STANDARD", "GLACIER", "GLACIER_IR", "DEEP_ARCHIVE"]
            .map(|class| {
                format!("<Contents><Key>r&amp;d/c/{class}/file</Key><StorageClass>{class}</StorageClass></Contents>")
            })
            .concat();
        let archived = ArchivedObjects::default();
        archived.add_from_page(&page, "r&d/c/");
        assert_eq!(archived.take().into_keys().collect::<Vec<_>>(), ["DEEP_ARCHIVE/file", "GLACIER/file"]);
    }
}
