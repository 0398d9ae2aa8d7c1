//! Finds values that a disk has partly lost. etcd's database has no checksums, so only typical damage is recognised: sectors that were zeroed or
//! filled with one byte, and other data in the middle of text.

/// The unit in which disks lose data, in bytes.
const SECTOR: usize = 512;
/// A value counts as text if at least this many of its first bytes are text.
const MIN_TEXT: usize = 256;
/// Foreign data in text must have a byte that is not text within this many bytes.
const MAX_DETECTION: usize = 24;

/// Whether whole sectors of these bytes were overwritten.
pub(super) fn has_hole(bytes: &[u8], page_offset: usize) -> bool {
    bytes.len() >= SECTOR && (has_filled_sectors(bytes, page_offset) || text_breaks_at_sector(bytes, page_offset))
}

/// Whether these bytes end in a sector of one byte that continues after them. A single byte does not count:
/// many values end in a zero, and free space may follow.
pub(super) fn ends_in_hole(bytes: &[u8], page_offset: usize, rest_of_page: [&[u8]; 2]) -> bool {
    let within = (page_offset + bytes.len()) % SECTOR;
    if within < 2 || within >= bytes.len() {
        return false;
    }
    let (before, end) = bytes.split_at(bytes.len() - within);
    let rest = || rest_of_page.into_iter().flatten().take(SECTOR - within);
    before.last() != end.first()
        && rest().count() == SECTOR - within
        && end.iter().chain(rest()).all(|byte| *byte == end[0])
}

/// Whole sectors of one byte, with another byte right before them, and right after them unless the value ends.
fn has_filled_sectors(bytes: &[u8], page_offset: usize) -> bool {
    let mut sector = page_offset.next_multiple_of(SECTOR) - page_offset;
    while sector + SECTOR <= bytes.len() {
        let first = bytes[sector];
        let begins = sector > 0 && bytes[sector - 1] != first;
        if !begins || bytes[sector..sector + SECTOR].iter().any(|byte| *byte != first) {
            sector += SECTOR;
            continue;
        }
        let same = bytes[sector..].iter().take_while(|byte| **byte == first).count();
        let end = sector + same;
        if (page_offset + end).is_multiple_of(SECTOR) || end == bytes.len() && first == 0 {
            return true;
        }
        sector = (page_offset + end).next_multiple_of(SECTOR) - page_offset;
    }
    false
}

/// Text up to the beginning of a sector, and something else from there on.
fn text_breaks_at_sector(bytes: &[u8], page_offset: usize) -> bool {
    let text = match std::str::from_utf8(bytes) {
        Ok(text) => text,
        Err(error) => std::str::from_utf8(&bytes[..error.valid_up_to()]).unwrap_or_default(),
    };
    let is_binary = |letter: char| letter.is_control() && !letter.is_whitespace();
    let end = text.find(is_binary).unwrap_or(text.len());
    let sector = ((page_offset + end) / SECTOR * SECTOR).saturating_sub(page_offset);
    end < bytes.len() && sector >= MIN_TEXT && end - sector < MAX_DETECTION
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sectors_that_were_overwritten_are_holes() {
        let at = 100;
        let text = vec![b'x'; 9000];
        let with = |from: usize, to: usize, fill: &[u8]| {
            let mut bytes: Vec<u8> = (b'a'..=b'z').cycle().take(text.len()).collect();
            for (place, byte) in bytes[from - at..to - at].iter_mut().enumerate() {
                *byte = fill[place % fill.len()];
            }
            bytes
        };
        assert!(!has_hole(&text, at), "one letter again and again");
        assert!(!has_hole(&[0; 9000], at), "zeros that someone has stored");
        assert!(has_hole(&with(4096, 8192, &[0]), at));
        assert!(has_hole(&with(4096, 8192, &[0xff]), at));
        assert!(has_hole(&with(8192, 9100, &[0]), at), "up to the end");
        assert!(has_hole(&with(4096, 8192, &[3, 0, 0xc3, 0x28]), at), "another page");
        assert!(!has_hole(&with(4150, 8000, &[0]), at), "not in step with the disk");
    }

    #[test]
    fn a_value_may_end_in_an_overwritten_sector() {
        let value = [vec![b'x'; 100], vec![0; 20]].concat();
        let lost = |at, after| ends_in_hole(&value, at, [&[], after]);
        assert!(lost(412, &[0; 600]));
        assert!(!lost(412, &[1; 600]), "the next entry is there");
        assert!(!lost(411, &[0; 600]), "not in step with the disk");
        assert!(!ends_in_hole(b"json}\0", 507, [&[], &[0; 600]]), "a zero that someone has stored");
    }
}
