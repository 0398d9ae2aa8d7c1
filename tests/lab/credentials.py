"""The operator's credentials in a running lab, and what the hosts have logged about their use."""

import contextlib
import hashlib
import hmac
import os
import re

from spec import JUMP, Host, Lab
from system import LabError, caller_ids, locked, read, run, write

# How many codes may be generated and left unused before a host stops accepting the next.
CODE_WINDOW = 50

LOG_PATTERNS = {
    "ssh_accepted": r"^Accepted \S+ for ",
    "ssh_failed": r"^Failed (?!none)\S+ for ",
    "ssh_unfinished": r"^(Connection (closed|reset) by|Disconnected from|Disconnecting) authenticating user ",
    "sudo_accepted": r"^pam_unix\(sudo:session\): session opened",
    "sudo_failed": r"^pam_warn\(sudo:auth\): function=\[pam_sm_authenticate\]",
}


def token_secret(host: Host, service: str) -> bytes:
    """The same in every lab, so that a test's wrong code is never right by chance."""
    return hashlib.sha256(f"{host.name} {service}".encode()).digest()[:20]


def generate_code(lab: Lab, host: Host, for_sudo: bool) -> str:
    """Returns a new HOTP code (RFC 4226) at each call, as the button of a token does."""
    if host.name == JUMP:
        is_enrolled = "jump-code" in lab.conditions and not for_sudo
    else:
        is_enrolled = ("sudo-code" if for_sudo else "ssh-code") in lab.conditions
    service = "sudo" if for_sudo else "sshd"
    if not is_enrolled:
        raise LabError(f"{service} on {host.name} does not ask for a code")

    path = lab.path("tokens", f"{host.name}-{service}")
    with locked(path + ".lock"):
        counter = int(read(path, "0"))
        write(path, str(counter + 1))

    digest = hmac.digest(token_secret(host, service), counter.to_bytes(8, "big"), "sha1")
    offset = digest[-1] & 0xF
    number = int.from_bytes(digest[offset : offset + 4], "big") & 0x7FFFFFFF
    return f"{number % 1_000_000:06}"


def count_logins(enter: list[str], lab: Lab) -> dict[str, int]:
    """Counts over all boots of the host. `enter` is the command that enters the host."""
    script = "journalctl --sync && journalctl --quiet --output=cat --facility=auth,authpriv"
    log = run([*enter, "sh", "-c", script])

    patterns = dict(LOG_PATTERNS)
    if "sudo-password" not in lab.conditions:
        # Debian's own PAM stack logs only the first failure of each sudo process.
        patterns["sudo_failed"] = r"^pam_unix\(sudo:auth\): authentication failure"
    return {name: len(re.findall(pattern, log, re.MULTILINE)) for name, pattern in patterns.items()}


def authorize_key(enter: list[str], lab: Lab, is_authorized: bool) -> None:
    """Open connections are not affected."""
    key = read(lab.path("ssh", "id.pub")) if is_authorized else ""
    run([*enter, "sh", "-c", f"cat >~{lab.ssh_user}/.ssh/authorized_keys"], input=key)


def session_file(lab: Lab) -> str:
    return lab.path("operator", "session")


def renew_session(lab: Lab) -> None:
    write(session_file(lab), "", owner=caller_ids())


def expire_session(lab: Lab) -> None:
    with contextlib.suppress(FileNotFoundError):
        os.remove(session_file(lab))


def touch_log(lab: Lab) -> str:
    """Has one line for each confirmation that the agent has requested."""
    return lab.path("operator", "touches")
