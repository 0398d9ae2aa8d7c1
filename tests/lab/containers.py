"""A host whose etcd runs in a container, which a unit starts with podman or docker: in the ways that each engine's users do it."""

import os

import etcdconf
import pods
from system import CACHE, LabError, locked

# What an engine keeps there is laid container upon container, which the host's own overlay does not bear.
STORES = {"podman": "/var/lib/containers", "docker": "/var/lib/docker"}

IMAGE = "quay.io/coreos/etcd"

# As `podman generate systemd --new` writes it.
PODMAN = """\
[Unit]
Description=Podman container-etcd.service
RequiresMountsFor=%t/containers

[Service]
Environment=PODMAN_SYSTEMD_UNIT=%n
Restart=on-failure
TimeoutStopSec=70
ExecStartPre=/usr/lib/etcdops-lab/prepare podman
ExecStartPre=/bin/rm -f %t/%n.ctr-id
ExecStart=/usr/bin/podman run \\
	--cidfile=%t/%n.ctr-id \\
	--cgroups=no-conmon \\
	--rm \\
	--sdnotify=conmon \\
	-d \\
	--replace \\
	--name etcd \\
	--network host \\
	-v /var/lib/etcd:/etcd-data \\
	-v /etc/etcd/pki:/certs:ro {image} \\
	etcd {flags}
ExecStop=/usr/bin/podman stop --ignore -t 10 --cidfile=%t/%n.ctr-id
ExecStopPost=/usr/bin/podman rm -f --ignore -t 10 --cidfile=%t/%n.ctr-id
Type=notify
NotifyAccess=all

[Install]
WantedBy=default.target
"""

# As etcd's own pages have it.
DOCKER = """\
[Unit]
Description=etcd in docker
Requires=docker.service
After=docker.service

[Service]
Restart=always
RestartSec=5s
TimeoutStartSec=0
ExecStartPre=/usr/lib/etcdops-lab/prepare docker
ExecStartPre=-/usr/bin/docker rm -f etcd
ExecStart=/usr/bin/docker run --rm --name etcd --net=host --volume=/var/lib/etcd:/etcd-data --volume=/etc/etcd/pki:/certs:ro \\
    {variables} {image} /usr/local/bin/etcd
ExecStop=/usr/bin/docker stop etcd

[Install]
WantedBy=multi-user.target
"""

DOCKERD = """\
[Unit]
Description=Docker Application Container Engine

[Service]
Type=notify
ExecStartPre=/usr/lib/etcdops-lab/prepare
ExecStart=/usr/sbin/dockerd --iptables=false --ip-forward=false --bridge=none
Delegate=yes
KillMode=process

[Install]
WantedBy=multi-user.target
"""

PREPARE = """\
#!/bin/sh
# What an engine finds on a machine of its own, and not in systemd-nspawn; and with its name, etcd's image.
set -e
findmnt --noheadings --list --output TARGET --types cgroup,cgroup2 | while read -r hierarchy; do
    mount -o remount,bind,rw "$hierarchy"
done
[ -z "$1" ] || "$1" image inspect {image} >/dev/null 2>&1 || "$1" load -q -i /opt/images/{file}
"""


def layer():
    """The folder with both engines, which lies over the base image."""
    folder = os.path.join(CACHE, "containers")
    if not os.path.isdir(folder):
        raise LabError(f"there is no container engine in {folder}; `tests/setup pods` unpacks them")
    return folder


def images():
    return os.path.join(CACHE, "containers-images")


def make_images(versions):
    with locked(os.path.join(images(), "lock")):
        for number in versions:
            programs = {name: os.path.join(CACHE, "etcd", number, name) for name in ("etcd", "etcdctl", "etcdutl")}
            pods.make_image(images(), f"etcd-{number}.tar", f"{IMAGE}:v{number}", programs)


def files(lab, host):
    """Path, text and mode of every file that makes etcd a service on this host."""
    inside = {**etcdconf.settings(lab, host), "ETCD_NAME": host.name, "ETCD_DATA_DIR": lab.data_dir.replace("/var/lib/etcd", "/etcd-data")}
    inside = {name: value.replace(etcdconf.PKI, "/certs") for name, value in inside.items()}
    image = f"{IMAGE}:v{host.etcd}"
    unit = (PODMAN if lab.engine == "podman" else DOCKER).format(
        image=image,
        flags=" ".join(f"--{etcdconf.flag(name)}={value}" for name, value in inside.items()),
        variables=" ".join(f"-e {name}={value}" for name, value in inside.items()))
    made = {lab.unit_path: (unit, 0o644),
            "/usr/lib/etcdops-lab/prepare": (PREPARE.format(image=image, file=f"etcd-{host.etcd}.tar"), 0o755)}
    if lab.engine == "docker":
        made["/lib/systemd/system/docker.service"] = (DOCKERD, 0o644)
    return made
