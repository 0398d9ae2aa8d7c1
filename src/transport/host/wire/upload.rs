//! Sends a file into a pipe.

use std::io;
use std::path::Path;

use tokio::fs::File;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::base::directory;
use crate::op::ProgressSink;

/// The number of bytes that are read at a time.
const PORTION: usize = 1 << 20;

/// Sends `size` bytes, and reports the progress. It also ends if the file is shorter than expected, or if the reader closes the pipe: the
/// reader's response has the reason.
pub(super) async fn send(
    path: &Path,
    size: u64,
    pipe: &mut (dyn AsyncWrite + Send + Unpin),
    watch: &dyn ProgressSink,
) -> io::Result<()> {
    let mut rest = File::from_std(directory::open(path)?).take(size);
    let (mut portion, mut done) = (vec![0; PORTION], 0);
    while rest.limit() > 0 {
        let count = rest.read(&mut portion).await?;
        if count == 0 || pipe.write_all(&portion[..count]).await.is_err() {
            break;
        }
        done += count as u64;
        watch.bytes(done, Some(size));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::sync::Mutex;

    use tokio::io::duplex;

    use super::*;
    use crate::op::NoProgress;

    /// Records the reported progress.
    #[derive(Default)]
    struct Progress(Mutex<Vec<(u64, Option<u64>)>>);

    impl ProgressSink for Progress {
        fn line(&self, _text: &str) {}

        fn bytes(&self, done: u64, total: Option<u64>) {
            self.0.lock().unwrap().push((done, total));
        }
    }

    fn made() -> (tempfile::NamedTempFile, Vec<u8>) {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        let content: Vec<u8> = (0..3_000_001_u32).map(|number| (number % 251) as u8).collect();
        file.write_all(&content).unwrap();
        (file, content)
    }

    #[tokio::test]
    async fn the_announced_bytes_arrive_and_progress_is_reported() {
        let (file, content) = made();
        let (mut pipe, mut end) = duplex(4096);
        let progress = Progress::default();
        let sending = async {
            send(file.path(), 2_500_000, &mut pipe, &progress).await.unwrap();
            drop(pipe);
        };
        let mut got = Vec::new();
        let ((), read) = tokio::join!(sending, end.read_to_end(&mut got));
        read.unwrap();
        let wanted = &content[..2_500_000];
        assert!(got == wanted, "it is not what was sent");
        let (progress, total) = (progress.0.lock().unwrap(), wanted.len() as u64);
        assert!(progress.is_sorted() && progress.last() == Some(&(total, Some(total))), "{progress:?}");
    }

    #[tokio::test]
    async fn a_closed_pipe_and_a_shorter_file_end_the_transfer() {
        let (file, _) = made();
        let (mut pipe, end) = duplex(4096);
        drop(end);
        send(file.path(), 3_000_001, &mut pipe, &NoProgress).await.unwrap();
        file.as_file().set_len(1000).unwrap();
        let (mut pipe, mut end) = duplex(4096);
        send(file.path(), 3_000_001, &mut pipe, &NoProgress).await.unwrap();
        drop(pipe);
        assert_eq!(end.read_to_end(&mut Vec::new()).await.unwrap(), 1000);
    }
}
