//! Computes the new pages of a transaction that replaces, extends or truncates buckets.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use super::super::freelist::NO_FREELIST;
use super::super::page::{IS_BUCKET, Page, PageKind};
use super::super::{Bucket, Database, MAX_DEPTH, Patch, meta};
use super::{Children, META, Writer, encode_bucket_header, encode_page_header};
use crate::etcd_files::damage::Damage;
use crate::etcd_files::source::ReadAt;

/// Keys with their values.
pub type Entries = BTreeMap<Vec<u8>, Vec<u8>>;

/// A change of one bucket. A missing bucket is created.
pub enum Edit {
    Replace(Entries),
    /// The keys must sort after all keys of the bucket.
    Append(Entries),
    /// Drops this key and all later ones. The result is only for reading: etcd cannot handle its branches with a single child.
    Truncate(Vec<u8>),
}

impl<S: ReadAt + ?Sized> Database<'_, S> {
    /// The patch that applies these edits, by bucket name. Only one path of each tree is read.
    pub fn patch_buckets(&self, edits: &BTreeMap<&[u8], Edit>) -> Result<Patch, Damage> {
        let page_size = self.meta.page_size as usize;
        let buckets = self.read_buckets(&mut self.new_visited_set())?;
        let names: BTreeSet<&[u8]> =
            buckets.iter().map(|bucket| bucket.name.as_slice()).chain(edits.keys().copied()).collect();

        let mut writer = Writer::starting_at(Vec::new(), page_size, self.meta.high_water);
        let mut headers = Vec::new();
        let nothing = Entries::new();
        for name in names {
            let old = buckets.iter().find(|bucket| bucket.name == name);
            let (entries, path) = match (edits.get(name), old) {
                (Some(Edit::Append(entries)), Some(old)) => (entries, self.reopen_last_leaf(old, None, &mut writer)?),
                (Some(Edit::Truncate(end)), Some(old)) => {
                    (&nothing, self.reopen_last_leaf(old, Some(end), &mut writer)?)
                }
                (Some(Edit::Truncate(_)), None) => (&nothing, Vec::new()),
                (Some(Edit::Append(entries) | Edit::Replace(entries)), _) => (entries, Vec::new()),
                (None, Some(old)) => {
                    headers.push((name, [encode_bucket_header(old.root), old.inline.clone()].concat()));
                    continue;
                }
                (None, None) => continue,
            };
            for (key, value) in entries {
                writer.put(key, value).map_err(|error| to_overflow_error(&error))?;
            }
            headers
                .push((name, encode_bucket_header(writer.end_tree(path).map_err(|error| to_overflow_error(&error))?)));
        }

        for (name, header) in headers {
            writer.add_element(IS_BUCKET, name, &header).map_err(|error| to_overflow_error(&error))?;
        }
        let root = writer.end_tree(Vec::new()).map_err(|error| to_overflow_error(&error))?;

        // bbolt writes a transaction to the meta page of the same parity.
        let transaction = self.meta.transaction.saturating_add(1);
        let meta_page = transaction % 2;
        let mut page = encode_page_header(meta_page, META, 0, 0);
        page.extend(meta::encode(transaction, page_size, NO_FREELIST, root, writer.next_page));
        page.resize(page_size, 0);

        let page_size = u64::from(self.meta.page_size);
        let first_page = self.meta.high_water;
        Ok(Patch { page_size, first_page, pages: writer.file, meta_page, meta: page })
    }

    /// Gives the bucket's last leaf to the writer. Returns the other children of each branch above that leaf, the root first.
    /// Keys from `end` on are left out.
    fn reopen_last_leaf(
        &self,
        bucket: &Bucket,
        end: Option<&[u8]>,
        writer: &mut Writer<Vec<u8>>,
    ) -> Result<Vec<Children>, Damage> {
        let is_kept = |key: &[u8]| end.is_none_or(|end| key < end);
        let mut path = Vec::new();
        let mut id = bucket.root;
        let mut buffer = Vec::new();
        for _ in 0..MAX_DEPTH {
            let is_inline = bucket.root == 0;
            let page =
                if is_inline { Page::inline(bucket.page, &bucket.inline)? } else { self.read_page(id, &mut buffer)? };
            if page.kind == PageKind::Leaf {
                let entries = page.leaves().collect::<Result<Vec<_>, Damage>>()?;

                // A leaf can have several megabytes, and a patch is uploaded to each host.
                let is_large = entries.iter().map(|entry| entry.value.len()).sum::<usize>() > writer.page_size;
                if is_large && !is_inline && end.is_none() {
                    writer.leaves.push((entries[0].key.to_vec(), id));
                    return Ok(path);
                }

                for entry in entries.iter().filter(|entry| is_kept(entry.key)) {
                    writer.put(entry.key, entry.value).map_err(|error| to_overflow_error(&error))?;
                }
                return Ok(path);
            }

            let children = page.branches().map(|branch| branch.map(|branch| (branch.key.to_vec(), branch.child)));
            let mut children = children.collect::<Result<Children, Damage>>()?;
            children.retain(|(key, _)| is_kept(key));
            if children.is_empty() && end.is_some() {
                return Ok(path);
            }
            // The leaf needs this key even if it keeps no entry.
            (writer.leaf.first_key, id) = children.pop().unwrap_or_default();
            path.push(children);
        }
        Err(Damage::page(id, "the tree is deeper than any"))
    }
}

/// Writing to memory fails only if a number does not fit its field.
fn to_overflow_error(error: &io::Error) -> Damage {
    Damage::file(format!("an entry does not fit into a page: {error}"))
}

#[cfg(test)]
impl Patch {
    pub(in crate::etcd_files) fn apply_to(&self, file: &[u8]) -> Vec<u8> {
        let mut patched = Vec::new();
        self.write_patched(file, &mut patched).unwrap();
        patched
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Seek};

    use super::*;

    fn numbered(numbers: std::ops::Range<u32>) -> Entries {
        numbers.map(|number| (number.to_be_bytes().to_vec(), vec![b'v'; 1000])).collect()
    }

    fn read_content(file: &[u8]) -> Vec<(Vec<u8>, Entries)> {
        let database = Database::open(file).unwrap();
        let mut visited = database.new_visited_set();
        let mut all = Vec::new();
        for bucket in database.read_buckets(&mut visited).unwrap() {
            let mut entries = Entries::new();
            let read = database.walk_bucket(&bucket, &mut visited, |_, key, value| {
                entries.insert(key.to_vec(), value.to_vec());
                Ok(())
            });
            read.unwrap();
            all.push((bucket.name, entries));
        }
        all
    }

    #[test]
    fn appending_does_not_copy_large_values() {
        for count in [1_u32, 2, 9] {
            let mut wanted: Entries =
                (0..count).map(|number| (number.to_be_bytes().to_vec(), vec![b'v'; 100_000])).collect();
            let mut writer = Writer::new(tempfile::tempfile().unwrap()).unwrap();
            for (key, value) in &wanted {
                writer.put(key, value).unwrap();
            }
            writer.end_bucket(b"key").unwrap();
            let (mut file, mut bytes) = (writer.finish().unwrap(), Vec::new());
            file.rewind().unwrap();
            file.read_to_end(&mut bytes).unwrap();

            let edits = BTreeMap::from([(&b"key"[..], Edit::Append(numbered(count..count + 1)))]);
            let patch = Database::open(bytes.as_slice()).unwrap().patch_buckets(&edits).unwrap();

            wanted.extend(numbered(count..count + 1));
            assert!(read_content(&patch.apply_to(&bytes)) == [(b"key".to_vec(), wanted)], "{count}");
            assert!(patch.pages.len() <= 3 * 4096, "{} bytes after {count} values", patch.pages.len());
        }
    }

    /// Trees of one, two and three levels, which keep their depth or grow.
    #[test]
    fn a_patch_appends_replaces_and_creates_and_keeps_everything_else() {
        for (before, added) in [(0, 0), (0, 1), (3, 1), (3, 900), (700, 0), (800, 1), (816, 900), (2000, 5)] {
            let mut writer = Writer::new(tempfile::tempfile().unwrap()).unwrap();
            for (name, count) in [(&b"kept"[..], 9), (b"key", before), (b"meta", 9)] {
                for (key, value) in numbered(0..count) {
                    writer.put(&key, &value).unwrap();
                }
                writer.end_bucket(name).unwrap();
            }
            let (mut file, mut bytes) = (writer.finish().unwrap(), Vec::new());
            file.rewind().unwrap();
            file.read_to_end(&mut bytes).unwrap();
            bytes.extend([7; 32]);
            let edits = BTreeMap::from([
                (&b"key"[..], Edit::Append(numbered(before..before + added))),
                (&b"members"[..], Edit::Replace(numbered(0..1))),
                (&b"meta"[..], Edit::Replace(numbered(4..6))),
            ]);
            let patch = Database::open(bytes.as_slice()).unwrap().patch_buckets(&edits).unwrap();
            let wanted = [("kept", 0..9), ("key", 0..before + added), ("members", 0..1), ("meta", 4..6)];
            let wanted = wanted.map(|(name, numbers)| (name.as_bytes().to_vec(), numbered(numbers)));
            assert!(read_content(&patch.apply_to(&bytes)) == wanted, "{before} and {added}");
            assert!(added > 5 || patch.pages.len() <= 10 * 4096, "{} bytes for {added} keys", patch.pages.len());
        }
    }
}
