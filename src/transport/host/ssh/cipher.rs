//! The cipher of a connection. ssh's first choice does not use the processor's instructions for AES; with AES three backups arrive in
//! two thirds of the time.

use tokio::sync::OnceCell;

use super::effective::SshSettings;

const FAST: &str = "aes128-gcm@openssh.com";

/// ssh's default ciphers, the fast one first. `None`: the user has configured ciphers, or nothing would be gained.
pub(super) async fn preferred(settings: Option<&SshSettings>) -> Option<String> {
    static OWN: OnceCell<Option<String>> = OnceCell::const_new();
    let ciphers = |settings: Option<SshSettings>| settings?.get("ciphers").map(str::to_owned);
    let own = OWN.get_or_init(async || {
        let without_configuration = ["-F", "/dev/null", "any"].map(str::to_owned);
        if has_aes_instructions() { ciphers(SshSettings::of(&without_configuration).await) } else { None }
    });
    let own = own.await.as_deref()?;
    let configured = settings?.get("ciphers")?;
    (configured == own).then(|| reordered(own)).flatten()
}

fn has_aes_instructions() -> bool {
    cfg_select! {
        target_arch = "x86_64" => std::arch::is_x86_feature_detected!("aes"),
        target_arch = "aarch64" => std::arch::is_aarch64_feature_detected!("aes"),
        _ => false,
    }
}

fn reordered(own: &str) -> Option<String> {
    let (fast, others): (Vec<&str>, Vec<&str>) = own.split(',').partition(|cipher| *cipher == FAST);
    (!fast.is_empty()).then(|| [fast, others].concat().join(","))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::files::write_private;

    async fn preferred_with(config: &std::path::Path) -> Option<String> {
        let arguments = ["-F".to_owned(), config.display().to_string(), "somewhere".to_owned()];
        preferred(SshSettings::of(&arguments).await.as_ref()).await
    }

    #[test]
    fn no_cipher_is_lost_and_none_is_added() {
        let own = "chacha20-poly1305@openssh.com,aes128-ctr,aes128-gcm@openssh.com";
        let expected = "aes128-gcm@openssh.com,chacha20-poly1305@openssh.com,aes128-ctr";
        assert_eq!(reordered(own).as_deref(), Some(expected));
        assert_eq!(reordered("aes128-ctr"), None);
    }

    #[tokio::test]
    async fn what_the_user_has_configured_stays() {
        let dir = tempfile::tempdir().unwrap();
        let config = dir.path().join("config");
        write_private(&config, b"Ciphers aes256-ctr\n").unwrap();
        assert_eq!(preferred_with(&config).await, None);
        write_private(&config, b"User ops\n").unwrap();
        let preferred = preferred_with(&config).await;
        assert!(preferred.is_none_or(|list| list.starts_with(FAST)));
    }
}
