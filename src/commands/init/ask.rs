//! The questions of `init`. Nothing is asked with `--yes` or without a terminal.

use std::path::{Path, PathBuf};

use super::InitArgs;
use crate::cluster::host::TlsFiles;
use crate::cluster::tls::check_certificate;
use crate::session::{Context, Exit, Failure};
use crate::transport::tls::Tls;
use crate::ui::prompt::{NoTerminal, Prompt};

/// Asks for the values that flags and variables did not give.
pub(super) struct Questions<'a> {
    context: &'a Context,
    enabled: bool,
}

impl<'a> Questions<'a> {
    pub(super) fn new(context: &'a Context, args: &InitArgs) -> Self {
        Self { context, enabled: !args.yes && crate::ui::can_prompt() }
    }

    /// Explains the next question.
    pub(super) fn explain(&self, text: &str) {
        if self.enabled {
            let ui = &self.context.ui;
            ui.set_status(None);
            ui.eprint(&crate::ui::text::wrap("", text, ui.screen.stderr_width()));
        }
    }

    /// The typed line, or `default` if it is empty. `None` if there is neither, or if nothing can be asked.
    pub(super) async fn text(&self, label: &str, default: Option<&str>) -> Result<Option<String>, Failure> {
        if !self.enabled {
            return Ok(None);
        }
        let offer = default.map_or_default(|default| format!(" [{default}]"));
        let line = trim_answer(Prompt::new(&self.context.ui).ask_text(&format!("? {label}{offer}: ")).await)?;
        Ok(line.and_then(|line| if line.is_empty() { default.map(str::to_owned) } else { Some(line) }))
    }

    /// Repeats the question until `read` accepts the answer.
    pub(super) async fn valid<T>(
        &self,
        label: &str,
        default: Option<&str>,
        read: impl Fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, Failure> {
        while let Some(answer) = self.text(label, default).await? {
            match read(&answer) {
                Ok(value) => return Ok(Some(value)),
                Err(reason) => self.explain(&format!("  {reason}")),
            }
        }
        Ok(None)
    }

    /// Asks for a usable CA bundle.
    pub(super) async fn ca(&self) -> Result<Option<PathBuf>, Failure> {
        let read = |answer: &str| {
            let path = path_of(answer);
            usable(&TlsFiles { ca: Some(path.clone()), ..TlsFiles::default() }).map(|()| path)
        };
        self.valid("CA certificate file", None, read).await
    }

    /// Asks for a client certificate and the matching key.
    pub(super) async fn client_certificate(&self) -> Result<Option<(PathBuf, PathBuf)>, Failure> {
        let read = |answer: &str| {
            check_certificate(&path_of(answer)).map(|()| answer.to_owned()).map_err(|error| error.to_string())
        };
        let mut previous: Option<String> = None;
        // Either file may be the wrong one, so both questions are repeated.
        loop {
            let Some(cert) = self.valid("Client certificate file", previous.as_deref(), read).await? else {
                return Ok(None);
            };
            let Some(key) = self.text("Client key file", key_beside(&cert).as_deref()).await? else {
                return Ok(None);
            };
            let files =
                TlsFiles { ca: None, cert: Some(path_of(&cert)), key: Some(path_of(&key)), ..TlsFiles::default() };
            match usable(&files) {
                Ok(()) => return Ok(files.cert.zip(files.key)),
                Err(reason) => self.explain(&format!("  {reason}")),
            }
            previous = Some(cert);
        }
    }
}

/// The trimmed answer. Canceling a question ends the command.
fn trim_answer(answer: Result<Option<String>, NoTerminal>) -> Result<Option<String>, Failure> {
    match answer {
        Ok(Some(typed)) => Ok(Some(typed.trim().to_owned())),
        Ok(None) => Err(Failure::new(Exit::Declined, "declined; nothing was written")),
        Err(NoTerminal) => Ok(None),
    }
}

fn usable(files: &TlsFiles) -> Result<(), String> {
    Tls::load(files).map(|_| ()).map_err(|error| error.to_string())
}

/// The absolute path for an answer, with `~/` expanded as a shell would.
fn path_of(answer: &str) -> PathBuf {
    let path = match (answer.strip_prefix("~/"), std::env::var_os("HOME")) {
        (Some(rest), Some(home)) => Path::new(&home).join(rest),
        _ => PathBuf::from(answer),
    };
    std::path::absolute(&path).unwrap_or(path)
}

/// An existing key file that is named after the certificate, as kubeadm and cfssl name it.
fn key_beside(certificate: &str) -> Option<String> {
    let (stem, _) = certificate.rsplit_once('.')?;
    [format!("{stem}.key"), format!("{stem}-key.pem")].into_iter().find(|key| path_of(key).is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_canceled_question_ends_the_command() {
        assert_eq!(trim_answer(Ok(None)).unwrap_err().exit, Exit::Declined);
        assert_eq!(trim_answer(Ok(Some(" etcd-4 ".to_owned()))), Ok(Some("etcd-4".to_owned())));
        assert_eq!(trim_answer(Err(NoTerminal)), Ok(None));
    }
}
