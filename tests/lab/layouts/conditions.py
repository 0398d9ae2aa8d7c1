"""Conditions of hardened or unusual hosts. logins.py has those that make ssh or sudo prompt."""

import os
import re
import shutil
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

import doors
import network
from spec import BASTION, JUMP, Host, Lab
from system import CACHE, locked, need_tools, read, run

from . import certificates
from .model import Disk, lines
from .packages import DEBIAN_UNIT_STATE, debian_package

LOCALE = "de_DE.UTF-8"
TRANSLATED = ("libc", "bash", "coreutils", "diffutils", "findutils", "grep", "sed", "systemd", "tar", "procps-ng")


@dataclass(frozen=True)
class Condition:
    """The functions of a condition are called in the order of these fields."""

    name: str
    summary: str
    implies: tuple[str, ...] = ()
    excludes: tuple[str, ...] = ()
    options: dict[str, str] = field(default_factory=dict)  # overrides options of `up`
    prepare: Callable[[Lab], None] | None = None  # once, before the hosts exist
    ssh_config: Callable[[Lab], str] | None = None  # returns text for the bastion's ssh_config
    install: Callable[[Disk], None] | None = None  # on each etcd host's disk, before the first boot
    install_on_jump: Callable[[Disk], None] | None = None  # the same for the host of jump-host
    apply: Callable[[Lab, Host], None] | None = None  # on each etcd host, when the cluster is healthy
    finish: Callable[[Lab], None] | None = None  # once, at the end
    bystander: str = ""  # as in Layout


def sshd(*options: str) -> Callable[[Disk], None]:
    return lambda disk: disk.append("/etc/ssh/sshd_config.d/00-conditions.conf", lines(*options))


def sudo(defaults: str) -> Callable[[Disk], None]:
    return lambda disk: disk.append("/etc/sudoers.d/conditions", f"Defaults {defaults}\n", 0o440)


def remove(*paths: str) -> Callable[[Disk], None]:
    def install(disk: Disk) -> None:
        for path in paths:
            if os.path.exists(disk.outside(path)):
                os.remove(disk.outside(path))

    return install


def prepend_to_bashrc(disk: Disk, line: str) -> None:
    """At the top, because Debian's .bashrc returns early in a shell without a terminal."""
    for user, home in (("ops", "/home/ops"), ("root", "/root")):
        disk.write(f"{home}/.bashrc", f"{line}\n" + read(disk.outside(f"{home}/.bashrc")), user=user)


def umask(disk: Disk) -> None:
    sudo("umask=0077, umask_override")(disk)
    prepend_to_bashrc(disk, "umask 077")


def banner(disk: Disk) -> None:
    disk.write("/etc/issue.net", "This system is monitored. Permission denied without a ticket.\n")
    sshd("Banner /etc/issue.net")(disk)
    prepend_to_bashrc(disk, r"echo 'Last backup: never'; echo 'quota exceeded' >&2; printf '\033[1mno newline'")


def login_shell(disk: Disk, name: str) -> None:
    """Copies the shell from this machine, which runs the same Debian release, with the libraries that the host lacks."""
    need_tools(name)
    binary = f"/usr/bin/{name}"
    for path in [binary, *re.findall(r"=> (/\S+)", run(["ldd", binary]))]:
        if not os.path.exists(disk.outside(path)):
            disk.copy(path, path)
    run(["usermod", "--prefix", disk.outside(""), "--shell", binary, disk.lab.ssh_user])


def compiled_locale() -> str:
    return os.path.join(CACHE, "locales", LOCALE)


def compile_locale(_lab: Lab) -> None:
    with locked(os.path.join(CACHE, "locales", "lock")):
        if not os.path.isdir(compiled_locale()):
            run(["localedef", "--inputfile=de_DE", "--charmap=UTF-8", compiled_locale() + ".new"])
            os.rename(compiled_locale() + ".new", compiled_locale())


def german(disk: Disk) -> None:
    shutil.copytree(compiled_locale(), disk.outside(f"/usr/lib/locale/{LOCALE}"))
    for domain in TRANSLATED:
        messages = f"/usr/share/locale/de/LC_MESSAGES/{domain}.mo"
        if os.path.exists(messages):
            disk.copy(messages, messages)
    for path in ("/etc/default/locale", "/etc/locale.conf"):
        disk.write(path, lines(f"LANG={LOCALE}", "LANGUAGE=de", f"LC_ALL={LOCALE}"))
    disk.link("/etc/localtime", "/usr/share/zoneinfo/Asia/Kolkata")


def noexec(*directories: str) -> Callable[[Lab, Host], None]:
    script = 'for d; do mountpoint -q "$d" || mount --rbind "$d" "$d"; mount -o remount,bind,noexec "$d"; done'
    return lambda lab, host: run([doors.door(lab, host.name), "sh", "-ec", script, "sh", *directories])


def hide_processes(lab: Lab, host: Host) -> None:
    run([doors.door(lab, host.name), "mount", "-o", "remount,hidepid=2", "/proc"])


def block_etcd_ports(lab: Lab, host: Host) -> None:
    for port in (2379, 2380):
        network.cut([doors.door(lab, host.name)], lab, BASTION, port)


def jump_host(lab: Lab) -> Host:
    return lab.host(JUMP) if "jump-host" in lab.conditions else lab.hosts[0]


def block_direct_ssh(lab: Lab, host: Host) -> None:
    if host != jump_host(lab):
        network.cut([doors.door(lab, host.name)], lab, BASTION, 22)


def behind_jump_host(lab: Lab, option: str) -> str:
    names = " ".join(f"{host.name} {host.ip}" for host in lab.hosts if host != jump_host(lab))
    return lines(f"Host {names}", f"  {option}") if names else ""


def jump(lab: Lab) -> str:
    return behind_jump_host(lab, f"ProxyJump {jump_host(lab).name}")


def slow_jump(lab: Lab) -> str:
    forward = f"ssh -F {lab.path('ssh', 'config')} -W %h:%p {jump_host(lab).name}"
    return behind_jump_host(lab, f"ProxyCommand sh -c 'sleep 3 && exec {forward}'")


def use_sudo_rs(disk: Disk) -> None:
    disk.link("/usr/bin/sudo", "/usr/bin/sudo-rs")


def use_uutils(disk: Disk) -> None:
    directory = "/usr/lib/cargo/bin/coreutils"
    provided = os.listdir(disk.outside(directory))
    for path in read(disk.outside("/var/lib/dpkg/info/coreutils.list")).splitlines():
        parent, name = os.path.split(path)
        if parent in ("/usr/bin", "/usr/sbin") and name in provided:
            disk.link(path, f"{directory}/{name}")


def dependent_unit(disk: Disk) -> None:
    path = "/etc/systemd/system/client.service"
    etcd = f"{disk.layout.unit}.service"
    disk.write(path, lines("[Unit]", f"Requires={etcd}", f"After={etcd}", "[Service]", "ExecStart=sleep infinity"))
    disk.enable("client", path)


def install_acl_tools(disk: Disk) -> None:
    """Copies them from this machine. The host has their libraries."""
    for name in ("setfacl", "getfacl", "setfattr", "getfattr"):
        need_tools(name)
        disk.copy(f"/usr/bin/{name}", f"/usr/bin/{name}")


def set_acls(lab: Lab, host: Host) -> None:
    script = f"""
        {{ find /etc/etcd /etc/default/etcd -type f || true; }} >{ACL_LIST}
        xargs setfacl -m u:nobody:r <{ACL_LIST}
        xargs setfattr -n security.selinux -v system_u:object_r:container_file_t:s0 <{ACL_LIST}"""
    run([doors.door(lab, host.name), "sh", "-ec", script])


ACL_LIST = "/root/files-with-acls"
SCRATCH = ("/tmp", "/var/tmp", "/dev/shm", "/home")

CONDITIONS = (
    Condition(
        "max-sessions-1",
        "MaxSessions 1, and ControlMaster no on the bastion",
        ssh_config=lambda _: lines("Host *", "  ControlMaster no", "  ControlPath none"),
        install=sshd("MaxSessions 1"),
    ),
    Condition("max-sessions-2", "MaxSessions 2", install=sshd("MaxSessions 2", "MaxStartups 10:30:60")),
    Condition("max-sessions-4", "MaxSessions 4", install=sshd("MaxSessions 4", "MaxStartups 10:30:60")),
    Condition("jump", "the first host is the jump host of the others", ssh_config=jump, apply=block_direct_ssh),
    Condition("jump-host", f"all members are behind a separate host named {JUMP}", implies=("jump",)),
    Condition("slow-jump", "like jump, and each login takes 3 s longer", ssh_config=slow_jump, apply=block_direct_ssh),
    Condition(
        "no-forwarding",
        "sshd forwards neither ports nor sockets",
        install=sshd("AllowTcpForwarding no", "AllowStreamLocalForwarding no"),
    ),
    Condition("firewall", "packets from the bastion to etcd's ports are dropped", apply=block_etcd_ports),
    Condition("noexec", "/tmp, /var/tmp, /dev/shm and /home are noexec", apply=noexec(*SCRATCH)),
    Condition("noexec-var", "like noexec, and also /run and /var/lib", apply=noexec(*SCRATCH, "/run", "/var/lib")),
    Condition("v1-certificate", "the client certificate is X.509 version 1", prepare=certificates.issue_v1_for_client),
    Condition(
        "intermediate-ca",
        "an intermediate CA issues the members' certificates",
        prepare=certificates.issue_from_intermediate,
    ),
    Condition("umask", "umask 077 for logins and sudo", install=umask),
    Condition("requiretty", "sudo requires a terminal", install=sudo("requiretty")),
    Condition("use-pty", "sudo uses a pty and logs input and output", install=sudo("use_pty, log_input, log_output")),
    Condition("secure-path", "sudo's PATH lacks /usr/local", install=sudo("secure_path=/sbin:/bin:/usr/sbin:/usr/bin")),
    Condition(
        "sudo-rs",
        "sudo is sudo-rs, on Debian 13",
        excludes=("use-pty", "requiretty", "umask"),
        options={"debian": "13"},
        install=use_sudo_rs,
    ),
    Condition("uutils", "coreutils are those of uutils, on Debian 13", options={"debian": "13"}, install=use_uutils),
    Condition("banner", "sshd and .bashrc print text at each login", install=banner),
    Condition("tcsh", "the login shell is tcsh", install=partial(login_shell, name="tcsh")),
    Condition("fish", "the login shell is fish", install=partial(login_shell, name="fish")),
    Condition("german", "German messages, and the time zone of India", prepare=compile_locale, install=german),
    Condition("hidepid", "/proc hides the processes of other users", apply=hide_processes),
    Condition("no-curl", "curl is not installed", install=remove("/usr/bin/curl")),
    Condition("no-openssl", "openssl is not installed", install=remove("/usr/bin/openssl")),
    Condition(
        "dependent-unit",
        "client.service requires etcd's unit",
        install=dependent_unit,
        apply=lambda lab, host: run([doors.door(lab, host.name), "systemctl", "start", "client"]),
        bystander="systemctl show -p ActiveState -p InvocationID client",
    ),
    Condition(
        "acls",
        "etcd's settings and certificates have an ACL and an SELinux label",
        install=install_acl_tools,
        apply=set_acls,
        bystander=f"xargs getfacl -p <{ACL_LIST}; xargs getfattr --only-values -n security.selinux <{ACL_LIST}",
    ),
    Condition("machine-usr", "this machine's /usr is at /opt/usr, for a unit that runs its Patroni"),
    Condition(
        "stopped-unit",
        "a stopped etcd.service from Debian's package is also there",
        install=debian_package,
        bystander=DEBIAN_UNIT_STATE,
    ),
)
