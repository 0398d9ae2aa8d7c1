"""Layouts that operators write by hand."""

from .model import Certificates, Disk, Layout, continued, flags, lines, unit_state, variables, without

UNIT = "/etc/systemd/system/etcd.service"
TEMPLATE = "/etc/systemd/system/etcd@.service"
RESTART = ("Restart=on-failure", "RestartSec=5")
EVENTS_ETCDCTL = "etcdctl --endpoints=$(hostname):2479"


def hard_way(disk: Disk) -> None:
    disk.binaries("/usr/local/bin", ("etcd", "etcdctl"))
    disk.directory(disk.data_dir)
    tls = disk.tls("/etc/etcd/ca.pem", "/etc/etcd/kubernetes.pem", "/etc/etcd/kubernetes-key.pem")
    words = [*flags(disk.settings(), " "), "--client-cert-auth", "--peer-client-cert-auth", *flags(tls)]
    disk.unit(UNIT, "Type=notify", continued("ExecStart=/usr/local/bin/etcd", *words), *RESTART)


def hard_way_single(disk: Disk) -> None:
    disk.binaries("/usr/local/bin", ("etcd", "etcdctl"))
    disk.directory(disk.data_dir)
    client = "http://127.0.0.1:2379"
    settings = disk.settings(client, "http://127.0.0.1:2380", {"listen-client-urls": client})
    disk.unit(UNIT, "Type=notify", continued("ExecStart=/usr/local/bin/etcd", *flags(settings, " ")), *RESTART)


def template(disk: Disk) -> None:
    disk.binaries("/usr/local/bin")
    disk.directory("/var/lib/etcd", 0o755)
    disk.directory(disk.data_dir, user="etcd")
    shared = {
        "name": "%H",
        "data-dir": "/var/lib/etcd/%i",
        "initial-cluster-token": "%i",
        "initial-cluster-state": "new",
    }
    disk.write("/etc/etcd/main.env", lines(*variables(without(disk.settings(), *shared))))
    disk.unit(
        TEMPLATE,
        "Type=notify",
        "User=etcd",
        "EnvironmentFile=/etc/etcd/%i.env",
        " ".join(["ExecStart=/usr/local/bin/etcd", *flags(shared, " ")]),
        "ProtectSystem=strict",
        "ReadWritePaths=/var/lib/etcd/%i",
        "PrivateTmp=true",
        "NoNewPrivileges=true",
        *RESTART,
    )


def two_instances(disk: Disk) -> None:
    disk.binaries("/usr/local/bin")
    disk.directory("/var/lib/etcd", user="etcd")
    for instance, port in (("main", 2379), ("events", 2479)):
        disk.write(f"/etc/etcd/{instance}.env", lines(f"CLIENT_PORT={port}", f"PEER_PORT={port + 1}"))
    shared = {
        "name": "%H",
        "data-dir": "/var/lib/etcd/%i",
        "initial-cluster-token": "%i",
        "listen-client-urls": f"http://{disk.host.ip}:${{CLIENT_PORT}}",
    }
    settings = disk.settings("http://{ip}:${{CLIENT_PORT}}", "http://{ip}:${{PEER_PORT}}", shared)
    command = " ".join(["ExecStart=/usr/local/bin/etcd", *flags(settings, " ")])
    disk.unit(TEMPLATE, "Type=notify", "User=etcd", "EnvironmentFile=/etc/etcd/%i.env", command, *RESTART)
    disk.enable("etcd@events", TEMPLATE)


def moved(disk: Disk) -> None:
    disk.binaries("/usr/local/bin")
    disk.directory("/srv/big/etcd", user="etcd")
    disk.link("/var/lib/etcd", "/srv/big/etcd")
    settings = without(disk.settings(more={"listen-client-urls": "http://0.0.0.0:2379"}), "data-dir")
    command = " ".join(["ExecStart=/usr/local/bin/etcd", *flags(settings, " ")])
    disk.unit(UNIT, "Type=notify", "User=etcd", "WorkingDirectory=/var/lib/etcd/", command, *RESTART)


LAYOUTS = (
    Layout(
        "hardway",
        "Kubernetes the Hard Way with three controllers: flags in the unit",
        hard_way,
        etcd="3.4",
        certificates=Certificates(shared=True),
        member="controller-{number}",
    ),
    Layout(
        "hardway-single",
        "one member on 127.0.0.1, no etcdutl",
        hard_way_single,
        etcd="3.6",
        member="controller",
        ssh_user="root",
        loopback_only=True,
    ),
    Layout("template", "etcd@main in a strict sandbox", template, unit="etcd@main", data_dir="/var/lib/etcd/main"),
    Layout(
        "two-instances",
        "etcd@main, and etcd@events on port 2479, from one template",
        two_instances,
        once_healthy=f"systemctl start etcd@events && {EVENTS_ETCDCTL} put $(hostname) kept",
        bystander=unit_state("etcd@events", "/etc/etcd/events.env")
        + f"; {EVENTS_ETCDCTL} member list; {EVENTS_ETCDCTL} get --prefix ''",
        unit="etcd@main",
        data_dir="/var/lib/etcd/main",
    ),
    Layout(
        "moved",
        "the default data directory, in a WorkingDirectory that is a symlink",
        moved,
        data_dir="/srv/big/etcd/{host}.etcd",
    ),
)
