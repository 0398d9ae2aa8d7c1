"""Layouts that start from a package of a distribution."""

import etcdconf
from system import read

from .model import Certificates, Disk, Layout, lines, unit_state, variables, without

DEBIAN_UNIT = "/lib/systemd/system/etcd.service"
DEBIAN_UNIT_STATE = unit_state("etcd", "/etc/default/etcd") + "; ls /var/lib/etcd/default"


def debian_package(disk: Disk) -> None:
    """The package etcd-server, which has no etcdctl. Its unit is not enabled yet."""
    disk.binaries("/usr/bin", ("etcd",))
    disk.directory("/var/lib/etcd", user="etcd")
    disk.write(DEBIAN_UNIT, etcdconf.DEBIAN_UNIT + "Alias=etcd2.service\n")


def debian(disk: Disk) -> None:
    debian_package(disk)
    disk.binaries("/usr/bin", ("etcdctl", "etcdutl"))
    tls = disk.tls("/etc/etcd/ca.crt", "/etc/etcd/member.crt", "/etc/etcd/member.key", "etcd")
    settings = disk.settings(more={**tls, "client-cert-auth": "true", "peer-client-cert-auth": "true"})
    disk.write("/etc/default/etcd", lines(*variables(without(settings, "name", "data-dir"))))
    disk.enable("etcd", DEBIAN_UNIT)


def cdist(disk: Disk) -> None:
    debian_package(disk)
    wildcards = {"listen-client-urls": "http://[::]:2379", "listen-peer-urls": "https://[::]:2380"}
    settings = disk.settings("http://{host}:2379", "https://{host}:2380", {**wildcards, "peer-auto-tls": "true"})
    settings = without(settings, "data-dir", "initial-cluster-token", "initial-cluster-state")
    arguments = "DAEMON_ARGS=\"--initial-cluster-token 'cdist' \\\n  --initial-cluster-state 'new'\""
    disk.write("/etc/default/etcd", lines(*variables(settings, "'"), arguments))
    disk.enable("etcd", DEBIAN_UNIT)
    disk.link("/etc/systemd/system/etcd2.service", DEBIAN_UNIT)


def rpm(disk: Disk) -> None:
    disk.binaries("/usr/bin")
    disk.directory("/var/lib/etcd", 0o755, "etcd")
    settings = disk.settings(more={"listen-client-urls": f"http://{disk.host.ip}:2379,http://localhost:2379"})
    defaults = ["#" + line for line in variables({"wal-dir": "", "force-new-cluster": "false", "debug": "false"}, '"')]
    disk.write("/etc/etcd/etcd.conf", lines("#[Member]", *variables(settings, '"'), *defaults))
    command = "GOMAXPROCS=$(nproc) /usr/bin/etcd"
    if disk.host.etcd.startswith("3.3."):  # later versions reject a setting that is both a flag and a variable
        for name in ("name", "data-dir", "listen-client-urls"):
            command += f' --{name}=\\"${{ETCD_{name.upper().replace("-", "_")}}}\\"'
    disk.unit(
        "/lib/systemd/system/etcd.service",
        "Type=notify",
        "User=etcd",
        "WorkingDirectory=/var/lib/etcd/",
        "EnvironmentFile=-/etc/etcd/etcd.conf",
        f'ExecStart=/bin/bash -c "{command}"',
        "Restart=on-failure",
    )


def wikimedia(disk: Disk) -> None:
    disk.binaries("/usr/bin", ("etcd", "etcdctl"))
    for directory in ("/var/lib/etcd", "/var/lib/etcd/ssl", disk.data_dir):
        disk.directory(directory, user="etcd")
    cert, key = "/var/lib/etcd/ssl/cert.pem", "/var/lib/etcd/ssl/server.key"
    disk.key_pair(disk.host.name, cert, key, "etcd")
    # Only the host's trust store has the CA.
    ca = read(disk.lab.path("pki", "ca.crt"))
    disk.write("/usr/local/share/ca-certificates/internal.crt", ca)
    disk.append("/etc/ssl/certs/ca-certificates.crt", ca)
    listen = {"listen-client-urls": f"https://{disk.host.ip}:2379", "listen-peer-urls": f"http://{disk.host.ip}:2380"}
    settings = disk.settings(
        "https://{host}:2379", "http://{host}:2380", {**listen, "cert-file": cert, "key-file": key}
    )
    environment = [
        f'Environment="{line}"' if "CLUSTER" in line else f"Environment={line}" for line in variables(settings)
    ]
    # The unit has no [Install] section, because Puppet starts it.
    service = ["User=etcd", *environment, "ExecStart=/usr/bin/etcd", "Restart=always", "RestartSec=10s"]
    disk.write("/lib/systemd/system/etcd.service", lines("[Service]", *service))


LAYOUTS = (
    Layout(
        "debian",
        "Debian's packages, with client certificates",
        debian,
        certificates=Certificates(),
        data_dir="/var/lib/etcd/default",
    ),
    Layout(
        "ubuntu",
        "like debian, with sudo-rs and uutils on Debian 13",
        debian,
        certificates=Certificates(),
        data_dir="/var/lib/etcd/default",
        conditions=("sudo-rs", "uutils"),
    ),
    Layout(
        "cdist",
        "Debian's etcd-server without etcdctl, auto-TLS for peers",
        cdist,
        etcd="3.4",
        data_dir="/var/lib/etcd/default",
        once_healthy="sed -i \"s/'new'/'existing'/\" /etc/default/etcd",
    ),
    Layout("rpm", "the rpm of RHEL 7: etcd behind bash -c", rpm, etcd="3.3", data_dir="/var/lib/etcd/default.etcd"),
    Layout(
        "wikimedia",
        "Environment= lines in a static unit, the CA in the trust store",
        wikimedia,
        etcd="3.3",
        certificates=Certificates(key_usage=False),
        data_dir="/var/lib/etcd/tools",
    ),
)
