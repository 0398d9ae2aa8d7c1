//! Checks a stored list of free pages. etcd trusts it: it panics on an invalid one, and overwrites any page that it lists.

use super::super::damage::Damage;
use super::super::source::ReadAt;
use super::page::{FREELIST, HEADER_SIZE, read_node_size};
use super::{Database, Visited, u16_at, u64_at};

/// The page number with which a meta page says that there is no freelist. bbolt then finds the free pages when it opens the file.
pub(super) const NO_FREELIST: u64 = u64::MAX;
/// The count in the header of a long list, whose first number is then the real count.
const LONG_LIST: u16 = u16::MAX;

impl<S: ReadAt + ?Sized> Database<'_, S> {
    /// `visited` must have the pages of all trees.
    pub fn check_freelist(&self, visited: &mut Visited) -> Result<(), Damage> {
        let id = self.meta.freelist;
        if id == NO_FREELIST {
            return Ok(());
        }

        let invalid = |reason: String| Damage::page(id, format!("invalid freelist: {reason}"));
        self.check_id(id).map_err(|_| invalid("it is outside the database".to_owned()))?;

        let size = u64::from(self.meta.page_size);
        let read = |length: usize| {
            let mut bytes = vec![0; length];
            self.source
                .read_at(id * size, &mut bytes)
                .map(|()| bytes)
                .map_err(|error| Damage::from_read_error(Some(id), &error))
        };
        let header = read(HEADER_SIZE)?;
        if u64_at(&header, 0) != id || u16_at(&header, 8) != FREELIST {
            return Err(invalid("the page has another type or number".to_owned()));
        }

        let bytes = read(read_node_size(id, &header, &self.meta)?)?;
        let numbers = bytes[HEADER_SIZE..].as_chunks::<8>().0;
        let (count, numbers) = match (u16_at(&header, 10), numbers) {
            (LONG_LIST, [count, rest @ ..]) => (u64::from_le_bytes(*count), rest),
            (count, _) => (u64::from(count), numbers),
        };
        let listed = usize::try_from(count).ok().and_then(|count| numbers.get(..count));
        let listed = listed.ok_or_else(|| invalid(format!("it cannot hold {count} pages")))?;

        let own_pages = id..id + bytes.len() as u64 / size;
        for page in own_pages.chain(listed.iter().map(|number| u64::from_le_bytes(*number))) {
            self.check_id(page).map_err(|_| invalid(format!("page {page} is outside the database")))?;
            visited.mark(page).map_err(|_| invalid(format!("page {page} is in use or listed twice")))?;
        }
        Ok(())
    }
}
