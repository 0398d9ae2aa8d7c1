"""A host whose etcd is a static pod, as kubeadm leaves it: containerd, and a kubelet without an API server.

What is written here is kubeadm's own: certificates, and the manifest of etcd.
"""

import hashlib
import io
import json
import os
import shutil
import tarfile

import etcdconf
from system import CACHE, LabError, caller_ids, locked, read, run, write

ETCD = "/etc/kubernetes/pki/etcd"
MANIFESTS = "/etc/kubernetes/manifests"
# The files that the operator copies from the first host's /etc/kubernetes/pki, and their names in the lab's directory.
OPERATOR_FILES = (("etcd/ca.crt", "ca.crt"), ("etcd/ca.key", "ca.key"),
                  ("apiserver-etcd-client.crt", "client.crt"), ("apiserver-etcd-client.key", "client.key"))

CONTAINERD = """\
version = 2
disabled_plugins = ["io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.zfs"]

[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{pause}"
  restrict_oom_score_adj = true
"""

KUBELET = """\
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
staticPodPath: /etc/kubernetes/manifests
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
address: 127.0.0.1
authentication:
  anonymous:
    enabled: false
  webhook:
    enabled: false
authorization:
  mode: AlwaysAllow
failSwapOn: false
imageGCHighThresholdPercent: 100
evictionHard:
  nodefs.available: 1%
  imagefs.available: 1%
  memory.available: 50Mi
"""

CONTAINERD_UNIT = """\
[Unit]
Description=containerd container runtime

[Service]
Type=notify
ExecStart=/usr/bin/containerd
Delegate=yes
KillMode=process
Restart=always

[Install]
WantedBy=multi-user.target
"""

KUBELET_UNIT = """\
[Unit]
Description=kubelet: The Kubernetes Node Agent
Requires=containerd.service
After=containerd.service
StartLimitIntervalSec=0

[Service]
ExecStartPre=/usr/lib/etcdops-lab/prepare
ExecStart=/usr/bin/kubelet --config=/var/lib/kubelet/config.yaml
Restart=always
RestartSec=10

[Install]
WantedBy=multi-user.target
"""

# Six kernel settings belong to the whole machine: kubelet reads the values that it wants, and so changes none.
PREPARE = """\
#!/bin/sh
# What kubelet finds on a machine of its own, and not in systemd-nspawn.
set -e
findmnt --noheadings --list --output TARGET --types cgroup,cgroup2 | while read -r hierarchy; do
    mount -o remount,bind,rw "$hierarchy"
done
[ -e /dev/kmsg ] || ln -s /dev/null /dev/kmsg
mkdir -p /run/kernel
while read -r setting value; do
    file=/run/kernel/${{setting##*/}}
    [ ! -e "$file" ] || continue
    echo "$value" >"$file"
    mount --bind "$file" "/proc/sys/$setting"
done <<END
vm/overcommit_memory 1
vm/panic_on_oom 0
kernel/panic 10
kernel/panic_on_oops 1
kernel/keys/root_maxkeys 1000000
kernel/keys/root_maxbytes 25000000
END
[ -e /var/lib/containerd/imported ] || for image in {images}; do
    ctr --namespace k8s.io images import "/opt/images/$image"
done
touch /var/lib/containerd/imported
"""


def layer():
    """The folder with kubelet and containerd, which lies over the base image."""
    folder = os.path.join(CACHE, "nodes")
    found = sorted(name for name in (os.listdir(folder) if os.path.isdir(folder) else []) if name[0].isdigit())
    if not found:
        raise LabError(f"there is no kubelet in {folder}; `tests/setup pods` installs it")
    return os.path.join(folder, found[-1])


def images():
    return os.path.join(CACHE, "nodes", "images-" + os.path.basename(layer()))


def version():
    """Kubernetes' version."""
    return "v" + os.path.basename(layer())


def image_names(*components):
    """The images of these components, as kubeadm names them."""
    listed = run([f"{layer()}/usr/bin/kubeadm", "config", "images", "list", "--kubernetes-version", version()]).split()
    return [next(name for name in listed if f"/{wanted}:" in name) for wanted in components]


def make_images(versions):
    """Container images from the static programs at hand; like kubeadm's, etcd's has no etcdutl."""
    with locked(os.path.join(images(), "lock")):
        etcd, pause = image_names("etcd", "pause")
        name = os.path.join(images(), "pause")
        if read(name) != pause:  # other labs read it without the lock
            write(name, pause)
        make_image(images(), "pause.tar", pause, {"pause": f"{layer()}/usr/lib/etcdops-lab/pause"})
        for number in versions:
            programs = {name: os.path.join(CACHE, "etcd", number, name) for name in ("etcd", "etcdctl")}
            make_image(images(), f"etcd-{number}.tar", f"{etcd.rpartition(':')[0]}:{number}-0", programs)


def make_image(folder, file, name, programs, libraries=()):
    """An archive as `docker save` writes it: one layer, its configuration, and a list of both. The caller locks the folder."""
    path = os.path.join(folder, file)
    if os.path.exists(path):
        return
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as archive:
        for folder in ("usr", "usr/local", "usr/local/bin"):
            entry = tarfile.TarInfo(folder)
            entry.type, entry.mode = tarfile.DIRTYPE, 0o755
            archive.addfile(entry)
        files = {f"usr/local/bin/{program}": source for program, source in programs.items()}
        files.update({library.lstrip("/"): os.path.realpath(library) for library in libraries})
        for target, source in files.items():
            entry = archive.gettarinfo(source, target)
            entry.mode, entry.uid, entry.gid = 0o755, 0, 0
            with open(source, "rb") as data:
                archive.addfile(entry, data)
    digest = hashlib.sha256(content.getvalue()).hexdigest()
    config = {"architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
              "config": {"Cmd": [f"/usr/local/bin/{next(iter(programs))}"], "Env": ["PATH=/usr/local/bin"]}}
    parts = {"config.json": json.dumps(config).encode(), "layer.tar": content.getvalue(),
             "manifest.json": json.dumps([{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]).encode()}
    with tarfile.open(path + ".new", "w") as archive:
        for part, data in parts.items():
            entry = tarfile.TarInfo(part)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    os.rename(path + ".new", path)


def install_kubelet(lab, host, more_images=()):
    """Installs containerd and kubelet, without kubelet's configuration."""
    root = lab.root(host)
    write(f"{root}/etc/containerd/config.toml", CONTAINERD.format(pause=read(os.path.join(images(), "pause"))))
    archives = " ".join(["pause.tar", f"etcd-{host.etcd}.tar", *more_images])
    write(f"{root}/usr/lib/etcdops-lab/prepare", PREPARE.format(images=archives), mode=0o755)
    wants = f"{root}/etc/systemd/system/multi-user.target.wants"
    os.makedirs(wants, exist_ok=True)
    for unit, text in (("containerd", CONTAINERD_UNIT), ("kubelet", KUBELET_UNIT)):
        write(f"{root}/lib/systemd/system/{unit}.service", text)
        os.symlink(f"/lib/systemd/system/{unit}.service", f"{wants}/{unit}.service")
    os.makedirs(root + MANIFESTS)


def install(lab, host):
    """Everything that makes this host one of a control plane, etcd's certificates and manifest too."""
    root = lab.root(host)
    install_kubelet(lab, host)
    write(f"{root}/var/lib/kubelet/config.yaml", KUBELET)
    write(f"{root}/root/kubeadm.yaml", kubeadm_config(lab, host))
    certificates(lab, host)
    if host.member and lab.start:
        kubeadm(lab, host, "etcd", "local")


def kubeadm_config(lab, host):
    """A cluster that is new knows all its members; kubeadm itself adds one after the other, through the API server."""
    members = ",".join(f"{member.name}={lab.peer_url(member)}" for member in lab.members)
    arguments = extra_arguments(lab, {"initial-cluster": members, "initial-cluster-state": "new"})
    parts = [
        {"kind": "InitConfiguration", "localAPIEndpoint": {"advertiseAddress": host.ip},
         "nodeRegistration": {"name": host.name, "criSocket": "unix:///run/containerd/containerd.sock"}},
        {"kind": "ClusterConfiguration", "kubernetesVersion": version(),
         "etcd": {"local": {"imageTag": f"{host.etcd}-0", "extraArgs": arguments}}},
    ]
    return "---\n".join(json.dumps({"apiVersion": "kubeadm.k8s.io/v1beta4", **part}, indent=1) + "\n" for part in parts)


def extra_arguments(lab, defaults=None):
    """The settings of `--set`, as kubeadm's `extraArgs`."""
    arguments = {**(defaults or {}), **{etcdconf.flag(name): value for name, value in lab.extra.items()}}
    return [{"name": name, "value": value} for name, value in arguments.items()]


def kubeadm(lab, host, *phase):
    run(["chroot", lab.root(host), "kubeadm", "init", "phase", *phase, "--config", "/root/kubeadm.yaml"])


def certificates(lab, host):
    """The first host makes the authority; the operator has its certificate for kube-apiserver."""
    root, shared = lab.root(host), lab.path("pki")
    if os.path.isdir(shared):
        os.makedirs(root + ETCD)
        for name in ("ca.crt", "ca.key"):
            shutil.copy(os.path.join(shared, name), root + ETCD)
    else:
        kubeadm(lab, host, "certs", "etcd-ca")
    if not host.member:  # what is missing there, whoever adds it is told
        return
    for name in ("etcd-server", "etcd-peer", "etcd-healthcheck-client", "apiserver-etcd-client"):
        kubeadm(lab, host, "certs", name)
    if not os.path.isdir(shared):
        for source, target in OPERATOR_FILES:
            text = read(f"{root}{os.path.dirname(ETCD)}/{source}")
            write(os.path.join(shared, target), text, mode=0o600 if target.endswith(".key") else 0o644, owner=caller_ids())
