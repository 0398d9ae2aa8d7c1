"""The description of a layout, and the disk of a host that a layout is installed on."""

import os
import shutil
from collections.abc import Callable
from dataclasses import dataclass

import etcdconf
from spec import Host, Lab, version_directory
from system import CACHE, read, write

import base

# etcd's settings, by the name of the flag.
Settings = dict[str, str]

ALL_BINARIES = ("etcd", "etcdctl", "etcdutl")


@dataclass(frozen=True)
class Certificates:
    """How an installer issues the certificates of the members."""

    shared: bool = False  # one certificate with an RSA key (PKCS #1) for all members
    dns_names: bool = True
    key_usage: bool = True


@dataclass(frozen=True)
class Layout:
    """How one installer sets up etcd. `member` and `data_dir` may contain {host}, {ip} and {number}."""

    name: str
    summary: str
    install: Callable[["Disk"], None]
    etcd: str = "3.5"
    certificates: Certificates | None = None  # None: clients connect without TLS
    member: str = "{host}"
    data_dir: str = "/var/lib/etcd"
    unit: str = "etcd"
    container: str = ""  # set if etcd runs in a container that has no unit
    engine: str = ""
    ssh_user: str = "ops"
    conditions: tuple[str, ...] = ()  # those that are part of the layout
    loopback_only: bool = False  # one member, which listens only on 127.0.0.1
    first_start: str = ""  # a command; the default starts the unit
    once_healthy: str = ""  # a command that the installer runs after the cluster has formed
    bystander: str = ""  # a command that prints the state of another etcd service, which etcdops must not change

    def control(self, verb: str) -> str:
        """The command with which an operator starts or stops etcd."""
        if self.container:
            return f"{self.engine} {verb} {self.container}"
        option = "--job-mode=ignore-requirements" if verb == "stop" else "--no-block"
        return f"systemctl {verb} {option} {self.unit}"


@dataclass(frozen=True)
class Disk:
    """One host's file system before its first boot. Paths are as the host sees them."""

    lab: Lab
    host: Host
    layout: Layout

    def expand(self, template: str, host: Host | None = None) -> str:
        host = host or self.host
        return template.format(host=host.name, ip=host.ip, number=self.lab.hosts.index(host) + 1)

    @property
    def member(self) -> str:
        return self.expand(self.layout.member)

    @property
    def data_dir(self) -> str:
        return self.expand(self.layout.data_dir)

    def initial_cluster(self, peer_url: str) -> str:
        return ",".join(self.expand(f"{self.layout.member}={peer_url}", host) for host in self.lab.members)

    def settings(self, client: str = "", peer: str = "", more: Settings | None = None) -> Settings:
        """The usual settings of a member, from templates of its advertised URLs. `more` and `--set` override them."""
        client = self.expand(client or self.lab.scheme + "://{ip}:2379")
        peer = peer or self.lab.scheme + "://{ip}:2380"
        return {
            "name": self.member,
            "data-dir": self.data_dir,
            "listen-client-urls": f"{client},{self.lab.scheme}://127.0.0.1:2379",
            "advertise-client-urls": client,
            "listen-peer-urls": self.expand(peer),
            "initial-advertise-peer-urls": self.expand(peer),
            "initial-cluster": self.initial_cluster(peer),
            "initial-cluster-state": "new",
            "initial-cluster-token": self.layout.name,
            **(more or {}),
            **{etcdconf.flag(name): value for name, value in self.lab.extra.items()},
        }

    def outside(self, path: str) -> str:
        """The path as the lab's supervisor sees it."""
        return self.lab.root(self.host) + path

    def write(self, path: str, text: str, mode: int = 0o644, user: str = "root") -> None:
        write(self.outside(path), text, mode=mode, owner=base.ids_of(self.lab.image, user))

    def append(self, path: str, text: str, mode: int = 0o644) -> None:
        self.write(path, read(self.outside(path)) + text, mode)

    def directory(self, path: str, mode: int = 0o700, user: str = "root") -> None:
        os.makedirs(self.outside(path), exist_ok=True)
        os.chmod(self.outside(path), mode)
        os.chown(self.outside(path), *base.ids_of(self.lab.image, user))

    def link(self, path: str, target: str) -> None:
        os.makedirs(os.path.dirname(self.outside(path)), exist_ok=True)
        if os.path.lexists(self.outside(path)):
            os.remove(self.outside(path))
        os.symlink(target, self.outside(path))

    def copy(self, source: str, path: str) -> None:
        os.makedirs(os.path.dirname(self.outside(path)), exist_ok=True)
        shutil.copy(source, self.outside(path))

    def binaries(self, directory: str, names: tuple[str, ...] = ALL_BINARIES) -> None:
        """Copies those that this version has. A symlink would lead to a directory with all of etcd's tools."""
        for name in names:
            source = os.path.join(CACHE, "etcd", version_directory(self.host.etcd), name)
            if os.path.exists(source):
                self.copy(source, f"{directory}/{name}")

    def key_pair(self, name: str, cert: str, key: str, user: str = "root") -> None:
        """Installs a certificate of the lab, and its key. The name is that of a host, or `client`."""
        self.write(cert, read(self.lab.path("pki", f"{name}.crt")), user=user)
        self.write(key, read(self.lab.path("pki", f"{name}.key")), 0o600, user)

    def tls(self, ca: str, cert: str, key: str, user: str = "root") -> Settings:
        """Installs the CA and the member's certificate, and returns the settings that use them for clients and peers."""
        self.write(ca, read(self.lab.path("pki", "ca.crt")), user=user)
        self.key_pair(self.host.name, cert, key, user)
        files = {"trusted-ca-file": ca, "cert-file": cert, "key-file": key}
        return {prefix + name: path for prefix in ("", "peer-") for name, path in files.items()}

    def unit(self, path: str, *service: str, dependencies: tuple[str, ...] = ()) -> None:
        """Writes a unit file from the lines of its [Service] section, and enables the layout's unit."""
        sections = ["[Unit]", "Description=etcd", "After=network.target", *dependencies, "", "[Service]", *service]
        self.write(path, lines(*sections, "", "[Install]", "WantedBy=multi-user.target"))
        self.enable(self.layout.unit, path)

    def enable(self, unit: str, path: str) -> None:
        self.link(f"/etc/systemd/system/multi-user.target.wants/{unit}.service", path)


def unit_state(unit: str, environment_file: str) -> str:
    """A command that prints the configuration and the state of a unit."""
    properties = "MainPID,ActiveState,UnitFileState,ExecMainStartTimestampMonotonic"
    return f"systemctl cat {unit}; systemctl show {unit} --property={properties}; cat {environment_file}"


def lines(*texts: str) -> str:
    return "".join(text + "\n" for text in texts)


def continued(*words: str) -> str:
    """A command with one word or option per line."""
    return " \\\n  ".join(words)


def flags(settings: Settings, separator: str = "=", quote: str = "") -> list[str]:
    return [f"--{name}{separator}{quote}{value}{quote}" for name, value in settings.items()]


def variables(settings: Settings, quote: str = "") -> list[str]:
    return [f"ETCD_{name.upper().replace('-', '_')}={quote}{value}{quote}" for name, value in settings.items()]


def without(settings: Settings, *names: str) -> Settings:
    return {name: value for name, value in settings.items() if name not in names}
