//! Computes the digests of a file on other threads while its content is read.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread::{self, ScopedJoinHandle};

use blake3::hazmat::{ChainingValue, HasherExt, Mode, left_subtree_len, merge_subtrees_non_root, merge_subtrees_root};

use crate::base::hash::{Sha256, hex};

/// Bytes of a piece of BLAKE3's tree, a power of two. It is small enough to stay in the cache of a core between reading and hashing.
const PIECE: usize = 256 << 10;
/// The number of bytes read at a time if both digests are computed.
const CHUNK_SIZE: usize = 1 << 20;
/// The number of chunks that may wait for the second digest.
const QUEUED_CHUNKS: usize = 4;
/// The most threads that hash one file. More would only wait for memory.
const MAX_THREADS: usize = 8;

/// The digests to compute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WantedDigests {
    /// SHA-256 and BLAKE3. Each byte is read once for both, so what one verifies also holds for the other.
    Both,
    /// Only BLAKE3, computed by all threads together.
    Blake3,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Digests {
    pub(super) sha256: Option<FileSha256>,
    /// Of the whole file, hex.
    pub(super) blake3: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FileSha256 {
    /// Of the whole file.
    pub(super) hex: String,
    /// The trailer is the digest of the body.
    pub(super) is_trailer_valid: bool,
}

/// Computes the digests of `size` bytes, of which `body` come before a trailer, while this thread does `work`.
pub(super) fn hash_while<T>(
    file: &File,
    body: u64,
    size: u64,
    wanted: WantedDigests,
    work: impl FnOnce() -> T,
) -> io::Result<(Digests, T)> {
    if wanted == WantedDigests::Both {
        return thread::scope(|scope| {
            let hashing = scope.spawn(|| hash_both(file, body, size));
            let result = work();
            Ok((join_hasher(hashing)??, result))
        });
    }

    let tree = Blake3Tree::new(file, size)?;
    let worker_count = thread::available_parallelism().map_or(1, |cores| cores.get().clamp(2, MAX_THREADS) - 1);
    let result = thread::scope(|scope| {
        let workers: Vec<_> = (0..worker_count).map(|_| scope.spawn(|| tree.hash_remaining_pieces())).collect();
        let result = work();
        tree.hash_remaining_pieces()?;
        for worker in workers {
            join_hasher(worker)??;
        }
        Ok::<T, io::Error>(result)
    })?;

    let blake3 = tree.digest();
    Ok((Digests { sha256: None, blake3 }, result))
}

fn join_hasher<T>(thread: ScopedJoinHandle<'_, T>) -> io::Result<T> {
    thread.join().map_err(|_| io::Error::other("it could not be hashed"))
}

/// BLAKE3 of a file in pieces. Any number of threads can hash them together.
struct Blake3Tree<'f> {
    file: &'f File,
    size: u64,
    next: AtomicUsize,
    pieces: Mutex<Vec<ChainingValue>>,
}

impl<'f> Blake3Tree<'f> {
    fn new(file: &'f File, size: u64) -> io::Result<Self> {
        let count = size.div_ceil(PIECE as u64).max(1);
        let count = usize::try_from(count).map_err(io::Error::other)?;
        Ok(Self { file, size, next: AtomicUsize::new(0), pieces: Mutex::new(vec![ChainingValue::default(); count]) })
    }

    fn hash_remaining_pieces(&self) -> io::Result<()> {
        let count = self.lock_pieces().len();
        let mut buffer = vec![0; PIECE];
        loop {
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            if number >= count {
                return Ok(());
            }
            let start = number as u64 * PIECE as u64;
            let length = usize::try_from(self.size - start).unwrap_or(PIECE).min(PIECE);
            let part = &mut buffer[..length];
            self.file.read_exact_at(part, start)?;
            let mut hasher = blake3::Hasher::new();
            let hasher = hasher.set_input_offset(start).update(part);
            let piece = if count == 1 { *hasher.finalize().as_bytes() } else { hasher.finalize_non_root() };
            self.lock_pieces()[number] = piece;
        }
    }

    fn lock_pieces(&self) -> std::sync::MutexGuard<'_, Vec<ChainingValue>> {
        self.pieces.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// The digest in hex, once all pieces are hashed.
    fn digest(&self) -> String {
        let pieces = self.lock_pieces();
        if let [only] = pieces.as_slice() {
            return hex(only);
        }
        let (left, right) = hash_halves(&pieces, self.size);
        hex(merge_subtrees_root(&left, &right, Mode::Hash).as_bytes())
    }
}

/// The two subtrees of at least two pieces, which have `size` bytes.
fn hash_halves(pieces: &[ChainingValue], size: u64) -> (ChainingValue, ChainingValue) {
    let left = left_subtree_len(size);
    let count = usize::try_from(left / PIECE as u64).unwrap_or(pieces.len());
    let (before, after) = pieces.split_at(count);
    (hash_subtree(before, left), hash_subtree(after, size - left))
}

fn hash_subtree(pieces: &[ChainingValue], size: u64) -> ChainingValue {
    if let [only] = pieces {
        return *only;
    }
    let (left, right) = hash_halves(pieces, size);
    merge_subtrees_non_root(&left, &right, Mode::Hash)
}

/// SHA-256 on this thread, BLAKE3 on one more.
fn hash_both(file: &File, body: u64, size: u64) -> io::Result<Digests> {
    thread::scope(|scope| {
        let (parts, received) = mpsc::sync_channel::<Vec<u8>>(QUEUED_CHUNKS);
        let (used, free_buffers) = mpsc::channel();
        let blake3_thread = scope.spawn(move || {
            let mut digest = blake3::Hasher::new();
            for part in received {
                digest.update(&part);
                // The reader may have ended already, and then needs no more buffers.
                let _ = used.send(part);
            }
            hex(digest.finalize().as_bytes())
        });

        let mut digest = Sha256::default();
        let reader = SharedReader { file, parts, free_buffers };
        reader.hash_range(0, body, &mut digest)?;
        let body_digest = digest.clone().finish();
        let trailer = reader.hash_range(body, size, &mut digest)?;
        drop(reader);
        Ok(Digests {
            sha256: Some(FileSha256 {
                hex: hex(&digest.finish()),
                is_trailer_valid: trailer == body_digest.as_slice(),
            }),
            blake3: join_hasher(blake3_thread)?,
        })
    })
}

/// Reads a file once for two digests.
struct SharedReader<'f> {
    file: &'f File,
    /// Goes to the thread with the second digest.
    parts: SyncSender<Vec<u8>>,
    /// Buffers that come back from there.
    free_buffers: Receiver<Vec<u8>>,
}

impl SharedReader<'_> {
    /// Reads a range, and returns its last 32 bytes, or fewer if the last part is shorter.
    fn hash_range(&self, from: u64, to: u64, digest: &mut Sha256) -> io::Result<Vec<u8>> {
        let mut done = from;
        let mut end = Vec::new();
        while done < to {
            let length = usize::try_from(to - done).unwrap_or(CHUNK_SIZE).min(CHUNK_SIZE);
            let mut part = self.free_buffers.try_recv().unwrap_or_default();
            part.resize(length, 0);
            self.file.read_exact_at(&mut part, done)?;
            digest.update(&part);
            end = part[length.saturating_sub(32)..].to_vec();
            self.parts.send(part).map_err(io::Error::other)?;
            done += length as u64;
        }
        Ok(end)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn file_of(content: &[u8]) -> File {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(content).unwrap();
        file
    }

    /// The digest equals that of other programs, regardless of the shape of the tree.
    #[test]
    fn the_pieces_give_the_blake3_of_the_whole_file() {
        let content: Vec<u8> =
            (0..7 * PIECE as u64 + 4096).map(|number| u8::try_from(number * number % 251).unwrap()).collect();
        for size in [
            0,
            1,
            1024,
            1025,
            PIECE - 1,
            PIECE,
            PIECE + 1,
            2 * PIECE,
            3 * PIECE + 1024,
            4 * PIECE + 32,
            7 * PIECE + 1,
            content.len(),
        ] {
            let part = &content[..size];
            let expected = blake3::hash(part).to_hex().to_string();
            let file = file_of(part);
            for wanted in [WantedDigests::Blake3, WantedDigests::Both] {
                let (digests, worked) = hash_while(&file, size as u64, size as u64, wanted, || 7).unwrap();
                assert_eq!((digests.blake3.as_str(), worked), (expected.as_str(), 7), "{size} {wanted:?}");
                let sha256 = digests.sha256.map(|sha| sha.hex);
                let known = (wanted == WantedDigests::Both).then(|| hex(&Sha256::digest(part)));
                assert_eq!(sha256, known, "{size}");
            }
        }
    }

    #[test]
    fn a_wrong_trailer_and_a_truncated_file_are_detected() {
        let body = vec![7; CHUNK_SIZE + 512];
        let size = body.len() as u64;
        let trailer = Sha256::digest(&body);
        let whole = [body.as_slice(), trailer.as_slice()].concat();
        let check_trailer = |content: &[u8]| {
            let found = hash_while(&file_of(content), size, size + 32, WantedDigests::Both, || ());
            found.map(|(digests, ())| digests.sha256.unwrap().is_trailer_valid)
        };
        assert!(check_trailer(&whole).unwrap());
        let mut changed = whole.clone();
        changed[CHUNK_SIZE] ^= 1;
        assert!(!check_trailer(&changed).unwrap());
        assert_eq!(check_trailer(&whole[..CHUNK_SIZE]).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        let cut = hash_while(&file_of(&whole[..CHUNK_SIZE]), size, size, WantedDigests::Blake3, || ());
        assert_eq!(cut.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }
}
