"""Conditions under which ssh or sudo asks a question, or depends on something that can expire."""

import os
import shutil
from collections.abc import Callable

import credentials
import doors
from spec import JUMP, Lab
from system import caller_ids, read, run, write

from .conditions import Condition, jump_host, sshd, sudo
from .model import Disk, lines

PASSPHRASE = "lab-key-passphrase"
TOUCH_SECONDS = 4


def client(*options: str, hosts: str = "*") -> Callable[[Lab], str]:
    """Also turns off the lab's BatchMode, which an operator who answers prompts does not have."""
    return lambda lab: lines(
        f"Host {hosts}",
        *(f"  {option.format(operator=lab.path('operator'))}" for option in options),
        "Host *",
        "  BatchMode no",
    )


def replace_pam_auth(disk: Disk, service: str, rules: list[str]) -> None:
    path = f"/etc/pam.d/{service}"
    disk.write(path, read(disk.outside(path)).replace("@include common-auth\n", lines(*rules)))


def enroll_token(disk: Disk, service: str) -> str:
    """Returns the PAM module, with its arguments, that accepts the codes of `lab code`."""
    path = f"/etc/security/{service}.oath"
    disk.write(path, f"HOTP {disk.lab.ssh_user} - {credentials.token_secret(disk.host, service).hex()}\n", 0o600)
    return f"pam_oath.so usersfile={path} window={credentials.CODE_WINDOW} digits=6"


def require_ssh_password(disk: Disk) -> None:
    if "ssh-code" not in disk.lab.conditions:
        sshd("AuthenticationMethods password")(disk)


def require_ssh_code(disk: Disk) -> None:
    rules = [f"auth required {enroll_token(disk, 'sshd')}"]
    methods = "publickey,keyboard-interactive"

    # sshd has one PAM stack for all methods, so one conversation must ask for both.
    if "ssh-password" in disk.lab.conditions and disk.host.name != JUMP:
        rules.insert(0, "auth requisite pam_unix.so")
        methods = "keyboard-interactive"

    replace_pam_auth(disk, "sshd", rules)
    # Debian 11 needs the old name of the option too.
    sshd("KbdInteractiveAuthentication yes", "ChallengeResponseAuthentication yes")(disk)
    sshd(f"AuthenticationMethods {methods}")(disk)


def configure_sudo_pam(disk: Disk) -> None:
    """Writes one stack for all sudo conditions, because the order of its rules matters."""
    conditions = disk.lab.conditions
    rules = []

    if "sudo-faillock" in conditions:
        rules.append("auth required pam_faillock.so preauth deny=3")
    if "sudo-agent" in conditions:
        rules.append("auth sufficient pam_ssh_agent_auth.so file=/etc/security/sudo_keys")
    if "sudo-code" in conditions:
        rules += ["auth [success=ok default=1] pam_unix.so", f"auth sufficient {enroll_token(disk, 'sudo')}"]
    else:
        rules.append("auth sufficient pam_unix.so")

    # For `lab logins`. pam_unix logs only the first failure of a process, and pam_oath logs none.
    rules.append("auth optional pam_warn.so")
    if "sudo-faillock" in conditions:
        rules += ["auth [default=die] pam_faillock.so authfail deny=3", "account required pam_faillock.so"]
    replace_pam_auth(disk, "sudo", [*rules, "auth required pam_deny.so"])


def trust_agent_for_sudo(disk: Disk) -> None:
    disk.write("/etc/security/sudo_keys", read(disk.lab.path("ssh", "id.pub")))
    sudo('env_keep += "SSH_AUTH_SOCK"')(disk)


def encrypt_key(lab: Lab) -> None:
    key = lab.path("ssh", "id")
    run(["ssh-keygen", "-q", "-p", "-a", "1", "-P", "", "-N", PASSPHRASE, "-f", key])
    os.chown(key, *caller_ids())


def forget_jump_key(lab: Lab) -> None:
    path = lab.path("ssh", "known_hosts")
    write(path, lines(*(line for line in read(path).splitlines() if line.split()[0] != JUMP)))


def move_key_to_agent(lab: Lab) -> None:
    """The agent runs in the bastion's network, so it exits with the lab."""
    askpass = lab.path("operator", "touch")
    write(askpass, lines("#!/bin/sh", f"echo >>{credentials.touch_log(lab)}", f"sleep {TOUCH_SECONDS}"), 0o755)

    socket = lab.path("operator", "agent")
    in_bastion = [doors.door(lab, "bastion"), "env", f"SSH_AUTH_SOCK={socket}"]
    run([*in_bastion, f"SSH_ASKPASS={askpass}", "SSH_ASKPASS_REQUIRE=force", "ssh-agent", "-a", socket])

    confirm = ["-c"] if "slow-agent" in lab.conditions else []
    run([*in_bastion, "ssh-add", *confirm, lab.path("ssh", "id")])
    os.remove(lab.path("ssh", "id"))


def install_proxy(lab: Lab) -> None:
    shutil.copy(os.path.join(os.path.dirname(credentials.__file__), "corp-proxy"), lab.path("operator"))
    if "proxy-browser" not in lab.conditions:
        credentials.renew_session(lab)


def proxy_config(lab: Lab) -> str:
    """With a jump host, the proxy leads to the jump host."""
    mode = "wait" if "proxy-browser" in lab.conditions else "fail"
    hosts = jump_host(lab).name if {"jump", "slow-jump"} & set(lab.conditions) else "*"
    command = f"{lab.path('operator', 'corp-proxy')} {mode} {credentials.session_file(lab)} %h %p"
    return client(f"ProxyCommand {command}", hosts=hosts)(lab)


CONDITIONS = (
    Condition(
        "ssh-password",
        "sshd asks for a password and accepts no key",
        options={"ssh_user": "ops"},
        ssh_config=client(),
        install=require_ssh_password,
    ),
    Condition("ssh-code", "sshd also asks for a one-time code", ssh_config=client(), install=require_ssh_code),
    Condition(
        "key-passphrase",
        "the key has a passphrase, and there is no agent",
        excludes=("agent",),
        prepare=encrypt_key,
        ssh_config=client("IdentityAgent none"),
    ),
    Condition(
        "agent",
        "only an agent has the key",
        ssh_config=client("IdentityAgent {operator}/agent"),
        finish=move_key_to_agent,
    ),
    Condition("slow-agent", f"like agent, and confirming each use takes {TOUCH_SECONDS} s", implies=("agent",)),
    Condition(
        "control-master",
        "the operator has ControlMaster auto and a ControlPath",
        excludes=("max-sessions-1",),
        ssh_config=client("ControlMaster auto", "ControlPath {operator}/master-%h"),
    ),
    Condition(
        "jump-code",
        "like jump-host, which also asks for a one-time code",
        implies=("jump-host",),
        ssh_config=client(),
        install_on_jump=require_ssh_code,
    ),
    Condition(
        "jump-unknown-key",
        "like jump-host, whose key is not in known_hosts",
        implies=("jump-host",),
        prepare=forget_jump_key,
        ssh_config=client("StrictHostKeyChecking ask", hosts=JUMP),
    ),
    Condition(
        "proxy-session",
        "a ProxyCommand that fails after `lab session expire`",
        prepare=install_proxy,
        ssh_config=proxy_config,
    ),
    Condition(
        "proxy-browser",
        "a ProxyCommand that prints a URL and waits for `lab session renew`",
        implies=("proxy-session",),
    ),
    Condition(
        "sudo-password",
        "sudo asks for a password",
        options={"sudo": "password", "ssh_user": "ops"},
        ssh_config=client(),
        install=configure_sudo_pam,
    ),
    Condition("sudo-faillock", "like sudo-password, and three failures lock sudo", implies=("sudo-password",)),
    Condition("sudo-code", "like sudo-password, followed by a one-time code", implies=("sudo-password",)),
    Condition(
        "sudo-agent",
        "like sudo-password, unless the agent is forwarded",
        implies=("sudo-password", "agent"),
        ssh_config=client("ForwardAgent yes"),
        install=trust_agent_for_sudo,
    ),
)
