//! Uploads of files that are much like one that the host has already: only the differing parts are sent.

use std::fs::File;
use std::io::{self, Read};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crc::{CRC_32_CKSUM, Crc, Table};
use tokio::sync::Mutex;

use super::HostCall;
use super::script::ALIKE;
use super::shell::Feed;
use crate::op::CallError;
use crate::op::host::script::{FILE, Script};

/// The size of the compared blocks: small enough to find what a busy database has left unchanged, and large enough for a shell.
const BLOCK: u64 = 64 * 1024;
/// The size if nearly everything is the same: a host compares blocks of this size in half the time.
const LARGE_BLOCK: u64 = 4 << 20;
/// The host starts a program for each part that it receives.
const MOST_PARTS: usize = 500;
/// Smaller files are sent faster than compared, in bytes.
const WORTH_A_LOOK: u64 = 16 << 20;
/// How many blocks are compared first, and how many of them must be the same. A member's database has a tenth of them in common with
/// another member's snapshot, and nearly all with its own. Comparing all blocks costs a host as much as receiving the file.
const FIRST_LOOK: usize = 16;
const ENOUGH: usize = 4;
/// The checksum of POSIX's `cksum`, which every host has and which reads at memory speed. The file's SHA-256 proves that the result is
/// right.
static SUM: Crc<u32, Table<16>> = Crc::<u32, Table<16>>::new(&CRC_32_CKSUM);

/// The checksums of a file's blocks: the file is read only once, even if several hosts receive it.
#[derive(Default)]
pub(super) struct Sums(Mutex<Option<BlockSums>>);

/// The file, the length of its blocks, and their checksums.
type BlockSums = (PathBuf, u64, Arc<Vec<u32>>);

impl Sums {
    async fn of(&self, path: &Path, block: u64) -> io::Result<Arc<Vec<u32>>> {
        let mut known = self.0.lock().await;
        if let Some((_, _, sums)) = known.as_ref().filter(|(of, by, _)| of == path && *by == block) {
            return Ok(sums.clone());
        }
        let file = File::open(path)?;
        let sums = tokio::task::spawn_blocking(move || sums(file, block)).await;
        let sums = Arc::new(sums.map_err(io::Error::other)??);
        *known = Some((path.to_owned(), block, sums.clone()));
        Ok(sums)
    }
}

fn sums(mut file: File, length: u64) -> io::Result<Vec<u32>> {
    let mut sums = Vec::new();
    let mut block = Vec::new();
    loop {
        block.clear();
        file.by_ref().take(length).read_to_end(&mut block)?;
        if block.is_empty() {
            return Ok(sums);
        }
        sums.push(sum(&block));
    }
}

/// The numbers of a few blocks, spread over a file of this size.
fn spread(size: u64) -> Vec<u64> {
    let number = FIRST_LOOK as u64;
    (0..number).map(|each| (2 * each + 1) * (size / BLOCK) / (2 * number)).collect()
}

/// How many of these blocks have these checksums.
fn count_same(local: &Path, places: &[u64], theirs: &[u32]) -> io::Result<usize> {
    let file = File::open(local)?;
    let mut block = vec![0; usize::try_from(BLOCK).map_err(io::Error::other)?];
    let mut same = 0;
    for (place, theirs) in places.iter().zip(theirs) {
        file.read_exact_at(&mut block, place * BLOCK)?;
        same += usize::from(sum(&block) == *theirs);
    }
    Ok(same)
}

/// Parses the output of `cksum`; a length may follow each checksum.
fn parse_sums(lines: &str) -> Vec<u32> {
    let sums = lines.lines().map_while(|line| line.split(' ').next()?.parse().ok());
    sums.collect()
}

/// The checksum as `cksum` computes it: after the bytes it adds their number, the lowest byte first, without leading zero bytes.
fn sum(block: &[u8]) -> u32 {
    let mut digest = SUM.digest();
    digest.update(block);
    let length = block.len().to_le_bytes();
    let used = length.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    digest.update(&length[..used]);
    digest.finalize()
}

/// The parts of a file of `size` bytes whose checksums differ. If there are too many, the closest ones are joined, including the gaps.
fn differing(ours: &[u32], theirs: &[u32], (size, block): (u64, u64)) -> Vec<Range<u64>> {
    let mut parts: Vec<Range<u64>> = Vec::new();
    let mut offset = 0;
    for (index, sum) in ours.iter().enumerate() {
        let end = (offset + block).min(size);
        match parts.last_mut() {
            _ if theirs.get(index) == Some(sum) => {}
            Some(last) if last.end == offset => last.end = end,
            _ => parts.push(offset..end),
        }
        offset = end;
    }
    let mut gap = block;
    while parts.len() > MOST_PARTS {
        parts = join_close_parts(parts, gap);
        gap *= 2;
    }
    parts
}

fn join_close_parts(parts: Vec<Range<u64>>, gap: u64) -> Vec<Range<u64>> {
    parts.into_iter().fold(Vec::new(), |mut joined: Vec<Range<u64>>, part| {
        match joined.last_mut() {
            Some(last) if part.start - last.end <= gap => last.end = part.end,
            _ => joined.push(part),
        }
        joined
    })
}

impl HostCall<'_> {
    /// Sends only what differs from `like`, a file on the host. Returns whether the file is now next to its destination; if not, all of
    /// it must be sent.
    pub(super) async fn send_what_differs(
        &self,
        (local, size): (&str, u64),
        path: &str,
        sha256: &str,
        like: &str,
    ) -> Result<bool, CallError> {
        if size < WORTH_A_LOOK {
            return Ok(false);
        }
        let places = spread(size);
        let numbers: Vec<String> = places.iter().map(u64::to_string).collect();
        let some_sums = Script::new(&[ALIKE], "op_some_sums")
            .with("like", like)
            .with("places", numbers.join(" "))
            .with("block", BLOCK);
        let frame = self.exchange(self.scripts().step(&some_sums, Feed::Lifeline)).await?;
        let theirs = parse_sums(&frame.text("sums").unwrap_or_default());
        let same = count_same(Path::new(local), &places, &theirs).unwrap_or_default();
        for (block, least, most) in [(LARGE_BLOCK, FIRST_LOOK, size / 16), (BLOCK, ENOUGH, size / 4 * 3)] {
            if same < least {
                continue;
            }
            let to_path = |call| {
                let step = Script::new(&[FILE, ALIKE], call);
                step.with("path", path).with("sha256", sha256).with("block", block)
            };
            let copy_alike = to_path("op_alike").with("like", like).with("size", size);
            let script = self.scripts().step(&copy_alike, Feed::Lifeline);
            let (frame, ours) = tokio::join!(self.exchange(script), self.sums.of(Path::new(local), block));
            let frame = frame?;
            if frame.yes("whole") {
                return Ok(true);
            }
            let (Some(theirs), Ok(ours)) = (frame.filled("sums"), ours) else {
                return Ok(false);
            };
            let parts = differing(&ours, &parse_sums(&theirs), (size, block));
            if parts.iter().map(|part| part.end - part.start).sum::<u64>() <= most {
                // The first block and the number of blocks of each part.
                let place =
                    |part: &Range<u64>| format!("{} {}", part.start / block, (part.end - part.start).div_ceil(block));
                let places: Vec<String> = parts.iter().map(place).collect();
                let receive = to_path("op_patch").with("places", places.join("\n"));
                let script = self.scripts().step(&receive, Feed::File(local.into(), parts));
                return Ok(self.run(script).await?.yes("whole"));
            }
        }
        Ok(false)
    }
}

#[cfg(test)]
impl Sums {
    pub(super) async fn were_wanted(&self) -> bool {
        self.0.lock().await.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checksum_is_that_of_cksum() {
        // printf 123456789 | cksum; cksum </dev/null; head -c 65536 /dev/zero | cksum
        assert_eq!(sum(b"123456789"), 930_766_865);
        assert_eq!(sum(b""), 4_294_967_295);
        assert_eq!(sum(&vec![0; 65536]), 4_215_202_376);
    }

    #[test]
    fn differences_are_sent_in_few_parts() {
        let whole = |blocks: u64| blocks * BLOCK;
        assert_eq!(differing(&[1, 2, 3], &[1, 2, 3], (whole(3), BLOCK)), []);
        let all = 0..whole(2) + 5;
        assert_eq!(differing(&[1, 2, 3], &[], (whole(2) + 5, BLOCK)), [all]);
        assert_eq!(
            differing(&[1, 2, 3, 4, 5], &[1, 0, 0, 4], (whole(4) + 1, BLOCK)),
            [whole(1)..whole(3), whole(4)..whole(4) + 1]
        );
        // Every second block, then one that is far away.
        let ours = vec![1; 4000];
        let mut theirs: Vec<u32> = (0..2000).map(|index| index % 2).collect();
        theirs.resize(4000, 1);
        theirs[3000] = 0;
        let parts = differing(&ours, &theirs, (whole(4000), BLOCK));
        assert_eq!(parts, [0..whole(1999), whole(3000)..whole(3001)]);
    }
}
