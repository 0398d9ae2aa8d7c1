//! Runs any number of shells inside one, for a host where each further sudo or connection would need the operator.
//!
//! All data passes through the streams of that one shell. It therefore reaches sudo's I/O log like any other, and no
//! process of the SSH user can join in. A message is a line with a verb, the number of a shell, and an argument.
//!
//! | To the host | From the host | Meaning |
//! |---|---|---|
//! | `open N NONCE` | | Start the bootstrap |
//! | `in N SIZE` | `out N SIZE`, `err N SIZE` | That many bytes follow, and after those of `in` a line feed |
//! | `end N` | `out N 0`, `err N 0` | The stream has ended |
//! | `took N` | `took N 0` | One part was read, so another may be sent |
//! | `close N` | | Remove the shell |

use std::collections::HashMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream, duplex};
use tokio::sync::{Semaphore, mpsc};

use super::request::generate_nonce;
use super::script::{BOOTSTRAP, MULTIPLEXER};
use super::wire::{Input, Pipes, RunningShell};
use crate::base::quote::quote;
use crate::transport::lock;

const MAX_PART_BYTES: usize = 512 * 1024;
const MAX_LINE_BYTES: u64 = 1024;
/// The parts that may be unread in each direction. Both windows hold 2 MiB, like that of an SSH channel.
const INPUT_WINDOW: usize = 4;
const OUTPUT_WINDOW: usize = 32;

type Messages = mpsc::UnboundedSender<Vec<u8>>;
/// `None` once the multiplexer has ended.
type Inboxes = Mutex<Option<HashMap<u64, Inbox>>>;

/// Where the messages for one shell go. An empty part ends a stream.
struct Inbox {
    stdout: mpsc::Sender<Vec<u8>>,
    stderr: mpsc::Sender<Vec<u8>>,
    input_window: Arc<Semaphore>,
}

/// The shell on the host ends when this and all its shells are dropped.
pub(super) struct Multiplexer {
    messages: Messages,
    inboxes: Arc<Inboxes>,
    next_id: AtomicU64,
}

impl Multiplexer {
    pub(super) fn start(shell: RunningShell) -> Self {
        let (messages, outgoing) = mpsc::unbounded_channel();
        let inboxes = Arc::new(Mutex::new(Some(HashMap::new())));

        let script = format!("bootstrap={}\nwindow={OUTPUT_WINDOW}\n{MULTIPLEXER}multiplex\n", quote(BOOTSTRAP));
        send(&messages, shell.request_last_script(&script));
        tokio::spawn(run_connection(shell.pipes, outgoing, inboxes.clone()));
        Self { messages, inboxes, next_id: AtomicU64::default() }
    }

    pub(super) fn is_running(&self) -> bool {
        lock(&self.inboxes).is_some()
    }

    pub(super) fn open_shell(&self) -> RunningShell {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let (stdout_sender, stdout_parts) = mpsc::channel(OUTPUT_WINDOW + 1);
        let (stderr_sender, stderr_parts) = mpsc::channel(OUTPUT_WINDOW);
        let input_window = Arc::new(Semaphore::new(INPUT_WINDOW));
        if let Some(inboxes) = lock(&self.inboxes).as_mut() {
            inboxes
                .insert(id, Inbox { stdout: stdout_sender, stderr: stderr_sender, input_window: input_window.clone() });
        }

        let nonce = generate_nonce();
        send(&self.messages, format!("open {id} {nonce}\n"));

        let (stdin, input) = duplex(MAX_PART_BYTES);
        let (stdout, output) = duplex(MAX_PART_BYTES);
        let (stderr, errors) = duplex(MAX_PART_BYTES);
        let channel = Channel { id, messages: self.messages.clone(), inboxes: self.inboxes.clone(), input_window };
        tokio::spawn(deliver_parts(stderr_parts, errors, || {}));
        tokio::spawn(channel.run(input, stdout_parts, output));

        let exit_code = Box::pin(std::future::ready(None));
        let pipes = Pipes { stdin: Box::new(stdin), stdout: Box::new(stdout), stderr: Box::new(stderr), exit_code };
        RunningShell { pipes, nonce, responded_at: None }
    }
}

fn send(messages: &Messages, message: impl Into<Vec<u8>>) {
    // A shell notices a lost connection by the end of its output.
    let _ = messages.send(message.into());
}

/// Connects the streams of one shell to the messages.
struct Channel {
    id: u64,
    messages: Messages,
    inboxes: Arc<Inboxes>,
    input_window: Arc<Semaphore>,
}

impl Channel {
    async fn run(self, input: DuplexStream, parts: mpsc::Receiver<Vec<u8>>, output: DuplexStream) {
        let id = self.id;
        let sending = async {
            self.send_input(input).await;
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = sending => {}
            () = deliver_parts(parts, output, || send(&self.messages, format!("took {id}\n"))) => {}
        }

        send(&self.messages, format!("close {id}\n"));
        if let Some(inboxes) = lock(&self.inboxes).as_mut() {
            inboxes.remove(&id);
        }
    }

    async fn send_input(&self, mut input: DuplexStream) {
        let id = self.id;
        let mut buffer = vec![0; MAX_PART_BYTES];

        while let Ok(permit) = self.input_window.acquire().await
            && let Ok(size @ 1..) = input.read(&mut buffer).await
        {
            permit.forget();
            send(&self.messages, [format!("in {id} {size}\n").as_bytes(), &buffer[..size], b"\n"].concat());
        }
        send(&self.messages, format!("end {id}\n"));
    }
}

async fn deliver_parts(mut parts: mpsc::Receiver<Vec<u8>>, mut stream: DuplexStream, acknowledge: impl Fn()) {
    while let Some(part) = parts.recv().await {
        if part.is_empty() || stream.write_all(&part).await.is_err() {
            return;
        }
        acknowledge();
    }
}

async fn run_connection(mut pipes: Pipes, outgoing: mpsc::UnboundedReceiver<Vec<u8>>, inboxes: Arc<Inboxes>) {
    tokio::select! {
        _ = write_messages(outgoing, pipes.stdin.as_mut()) => {}
        _ = read_messages(pipes.stdout.as_mut(), &inboxes) => {}
    }
    lock(&inboxes).take();
}

async fn write_messages(mut outgoing: mpsc::UnboundedReceiver<Vec<u8>>, stdin: &mut Input) -> io::Result<()> {
    while let Some(message) = outgoing.recv().await {
        stdin.write_all(&message).await?;
        stdin.flush().await?;
    }
    Ok(())
}

/// Runs until the stream ends, or until anything breaks the protocol.
async fn read_messages(stdout: &mut (dyn AsyncRead + Send + Unpin), inboxes: &Inboxes) -> Option<()> {
    let mut stdout = BufReader::new(stdout);
    loop {
        let mut line = String::new();
        (&mut stdout).take(MAX_LINE_BYTES).read_line(&mut line).await.ok()?;
        let words: Vec<&str> = line.strip_suffix('\n')?.split_whitespace().collect();
        let (verb, id, size) = match words[..] {
            // The bootstrap prints these before the script starts.
            [] | ["hello" | "ready", _] => continue,
            [verb, id, size] => {
                (verb, id.parse::<u64>().ok()?, size.parse().ok().filter(|size| *size <= MAX_PART_BYTES)?)
            }
            _ => return None,
        };

        let mut part = vec![0; size];
        stdout.read_exact(&mut part).await.ok()?;

        let inboxes = lock(inboxes);
        let Some(inbox) = inboxes.as_ref()?.get(&id) else { continue };
        match verb {
            "out" if inbox.stdout.capacity() == 0 => return None,
            "out" => drop(inbox.stdout.try_send(part)),
            // Only the start of a long error is ever shown.
            "err" => drop(inbox.stderr.try_send(part)),
            "took" => inbox.input_window.add_permits(1),
            _ => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::local;
    use super::super::wire::bootstrap_command;
    use super::*;

    const TIMEOUT: Duration = Duration::from_mins(2);

    fn start() -> Multiplexer {
        let pipes = local::spawn_shell(&bootstrap_command("1")).unwrap();
        Multiplexer::start(RunningShell { pipes, nonce: "1".to_owned(), responded_at: None })
    }

    async fn start_script(multiplexer: &Multiplexer, script: &str) -> Pipes {
        let mut shell = multiplexer.open_shell();
        let request = shell.request_last_script(script);
        shell.pipes.stdin.write_all(request.as_bytes()).await.unwrap();
        shell.pipes
    }

    #[tokio::test]
    async fn shells_that_neither_read_nor_are_read_hold_up_no_other() {
        let multiplexer = start();
        let data: Vec<u8> = (0..8_000_000_u32).map(|index| (index % 257).to_le_bytes()[0]).collect();
        let mut stuck = start_script(&multiplexer, "yes").await;
        let Pipes { mut stdin, mut stdout, .. } = start_script(&multiplexer, "cat").await;

        let mut echoed = Vec::new();
        let write = async {
            stdin.write_all(&data).await.unwrap();
            drop(stdin);
        };
        let echo = async { tokio::join!(write, stdout.read_to_end(&mut echoed)) };
        tokio::select! {
            _ = stuck.stdin.write_all(&data) => panic!("the window does not limit the input"),
            echo = tokio::time::timeout(TIMEOUT, echo) => assert!(echo.is_ok()),
        }
        assert!(memchr::memmem::find(&echoed, &data).is_some());
    }

    #[tokio::test]
    async fn closing_a_shell_in_the_middle_of_its_output_harms_no_other() {
        let multiplexer = start();
        for _ in 0..50 {
            let mut pipes = start_script(&multiplexer, "exec yes").await;
            let mut output = vec![0; 1000];
            tokio::time::timeout(TIMEOUT, pipes.stdout.read_exact(&mut output)).await.unwrap().unwrap();
        }
        assert!(multiplexer.is_running());
    }

    #[tokio::test]
    async fn a_shell_ends_when_its_streams_are_dropped() {
        let multiplexer = start();
        let mut pipes = start_script(&multiplexer, "echo $$ >&2; exec yes").await;
        let mut pid = String::new();
        BufReader::new(&mut pipes.stderr).read_line(&mut pid).await.unwrap();
        let pid = pid.trim().parse().unwrap();
        assert!(crate::base::machine::has_process(pid));

        drop(pipes);
        let ended = async {
            while crate::base::machine::has_process(pid) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        assert!(tokio::time::timeout(TIMEOUT, ended).await.is_ok());
        assert!(multiplexer.is_running());
    }
}
