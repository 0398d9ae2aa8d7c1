"""Layouts that are modeled on public Ansible roles."""

import etcdconf

from .model import Certificates, Disk, Layout, continued, flags, lines, variables

UNIT = "/etc/systemd/system/etcd.service"
KUBESPRAY_SSL = "/etc/ssl/etcd/ssl"


def kubespray_configuration(disk: Disk) -> None:
    """What kubespray's deployments on the host and in Docker have in common."""
    disk.directory(disk.data_dir)
    disk.directory(KUBESPRAY_SSL, user="etcd")
    member, admin = (f"{KUBESPRAY_SSL}/{role}-{disk.host.name}" for role in ("member", "admin"))
    tls = disk.tls(f"{KUBESPRAY_SSL}/ca.pem", f"{member}.pem", f"{member}-key.pem", "etcd")
    disk.key_pair("client", f"{admin}.pem", f"{admin}-key.pem", "etcd")
    tuning = {
        "client-cert-auth": "true",
        "peer-client-cert-auth": "True",
        "election-timeout": "5000",
        "heartbeat-interval": "250",
        "auto-compaction-retention": "8",
        "quota-backend-bytes": "2147483648",
        "metrics": "basic",
        "proxy": "off",
        "log-level": "info",
        "experimental-initial-corrupt-check": "True",
    }
    text = lines(
        *variables(disk.settings(more={**tls, **tuning})),
        "",
        "ETCDCTL_ENDPOINTS=https://127.0.0.1:2379",
        f"ETCDCTL_CACERT={KUBESPRAY_SSL}/ca.pem",
        f"ETCDCTL_CERT={admin}.pem",
        f"ETCDCTL_KEY={admin}-key.pem",
    )
    disk.write("/etc/etcd.env", text, 0o640)


def kubespray(disk: Disk) -> None:
    kubespray_configuration(disk)
    disk.binaries("/usr/local/bin")
    disk.unit(
        UNIT,
        "Type=notify",
        "NotifyAccess=all",
        "User=root",
        "EnvironmentFile=/etc/etcd.env",
        "ExecStart=/usr/local/bin/etcd",
        "Restart=always",
        "RestartSec=10s",
    )


def kubeasz(disk: Disk) -> None:
    disk.binaries("/opt/kube/bin")
    disk.directory(disk.data_dir)
    ssl = "/etc/kubernetes/ssl"
    more = {
        **disk.tls(f"{ssl}/ca.pem", f"{ssl}/etcd.pem", f"{ssl}/etcd-key.pem"),
        "listen-client-urls": f"https://{disk.host.ip}:2379,http://127.0.0.1:2379",
        "wal-dir": "",
        "auto-compaction-mode": "periodic",
        "auto-compaction-retention": "1",
        "quota-backend-bytes": "8589934592",
    }
    disk.unit(
        UNIT,
        "Type=notify",
        f"WorkingDirectory={disk.data_dir}",
        continued("ExecStart=/opt/kube/bin/etcd", *flags(disk.settings(more=more))),
        "Restart=always",
        "RestartSec=15",
    )


def autobase(disk: Disk) -> None:
    disk.binaries("/usr/local/bin", ("etcd", "etcdctl"))
    disk.directory(disk.data_dir, user="etcd")
    for directory in ("/etc/etcd", "/etc/etcd/tls"):
        disk.directory(directory, 0o750, "etcd")
    more = {
        **disk.tls("/etc/etcd/tls/ca.crt", "/etc/etcd/tls/server.crt", "/etc/etcd/tls/server.key", "etcd"),
        "client-cert-auth": "True",
        "peer-client-cert-auth": "True",
        "tls-min-version": "TLS1.2",
        "election-timeout": "5000",
        "heartbeat-interval": "1000",
        "initial-election-tick-advance": "false",
        "auto-compaction-retention": "1",
    }
    disk.write("/etc/etcd/etcd.conf", lines(*variables(disk.settings(more=more), '"')))
    disk.unit(
        UNIT,
        "Type=notify",
        "User=etcd",
        f"WorkingDirectory={disk.data_dir}",
        "EnvironmentFile=-/etc/etcd/etcd.conf",
        'ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /usr/local/bin/etcd"',
        "Restart=on-failure",
        "RestartSec=10",
        "StartLimitInterval=0",
        "TimeoutStartSec=180",
    )


def pigsty(disk: Disk) -> None:
    disk.binaries("/usr/bin")
    disk.directory("/data", 0o777)
    disk.directory(disk.data_dir, user="etcd")
    for directory in ("/etc/etcd", "/var/lib/etcd"):
        disk.directory(directory, 0o750, "etcd")
    disk.write("/var/log/etcd.log", "", user="etcd")
    more = {
        **disk.tls("/etc/etcd/ca.crt", "/etc/etcd/server.crt", "/etc/etcd/server.key", "etcd"),
        "quota-backend-bytes": "17179869184",
        "auto-compaction-mode": "periodic",
        "auto-compaction-retention": "24h",
        "log-level": "info",
        "enable-log-rotation": "true",
    }
    logging = lines("log-rotation-config-json: '{\"maxsize\": 100}'", "log-outputs:", '  - "/var/log/etcd.log"')
    disk.write("/etc/etcd/etcd.conf", etcdconf.yaml(disk.settings(more=more)) + "\n" + logging, user="etcd")
    disk.unit(
        "/lib/systemd/system/etcd.service",
        "Type=notify",
        "User=etcd",
        f"WorkingDirectory={disk.data_dir}",
        "ExecStart=/usr/bin/etcd --config-file /etc/etcd/etcd.conf",
        "Restart=on-failure",
        "RestartSec=5",
        "TimeoutStartSec=60",
    )


def githubixx(disk: Disk) -> None:
    disk.binaries("/usr/local/bin")
    disk.directory("/usr/local/bin", 0o755, "etcd")
    disk.directory(disk.data_dir, user="etcd")
    disk.directory("/etc/etcd", 0o750, "etcd")
    more = {
        **disk.tls("/etc/etcd/ca.pem", "/etc/etcd/server.pem", "/etc/etcd/server-key.pem", "etcd"),
        "client-cert-auth": "true",
        "peer-client-cert-auth": "true",
        "enable-v2": "true",
        "log-outputs": "systemd/journal",
        "quota-backend-bytes": "0",
        "wal-dir": "",
    }
    protected = ("ProtectHome", "PrivateTmp", "ProtectKernelModules", "ProtectKernelTunables", "ProtectControlGroups")
    disk.unit(
        UNIT,
        "Type=notify",
        "User=etcd",
        "Group=etcd",
        *(f"{name}=true" for name in protected),
        "ProtectSystem=full",
        "CapabilityBoundingSet=~CAP_SYS_PTRACE",
        continued("ExecStart=/usr/local/bin/etcd", *sorted(flags(disk.settings(more=more), quote='"'))),
        "Restart=on-failure",
        "RestartSec=5",
    )


LAYOUTS = (
    Layout(
        "kubespray",
        "/etc/etcd.env with ETCDCTL_* variables, 5 s election timeout",
        kubespray,
        certificates=Certificates(shared=True),
        member="etcd{number}",
    ),
    Layout(
        "kubeasz",
        "binaries in /opt/kube/bin, the data in WorkingDirectory",
        kubeasz,
        etcd="3.6",
        certificates=Certificates(shared=True, dns_names=False),
        member="etcd-{ip}",
        ssh_user="root",
    ),
    Layout("autobase", "etcd behind bash -c, no etcdutl", autobase, certificates=Certificates(shared=True)),
    Layout(
        "pigsty",
        "a YAML file, logs in a file",
        pigsty,
        etcd="3.6",
        certificates=Certificates(key_usage=False),
        data_dir="/data/etcd",
    ),
    Layout("githubixx", "quoted flags in a sandboxed unit", githubixx, certificates=Certificates(shared=True)),
)
