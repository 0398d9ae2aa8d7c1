"""A real control plane: `kubeadm init` on the first member, and `kubeadm join --control-plane` on the others.

kubeadm writes all certificates and manifests. The nodes have no pod network, DNS or kube-proxy, so they stay NotReady.
No host has etcdutl.
"""

import json
import os

import doors
import pods
from system import CACHE, caller_ids, locked, run, write

COMPONENTS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
ADMIN = "/etc/kubernetes/admin.conf"
CONFIG = "/root/kubeadm.yaml"
PKI = "/etc/kubernetes/pki"
# conda-forge's binaries use no shared library, but name the dynamic loader as their interpreter.
LOADER = "/lib64/ld-linux-x86-64.so.2"

# The files that all control-plane nodes share.
SHARED = ("ca.crt", "ca.key", "sa.key", "sa.pub", "front-proxy-ca.crt", "front-proxy-ca.key")
SHARED += ("etcd/ca.crt", "etcd/ca.key")

# kubelet reads the files that kubeadm writes, and fails until they exist.
DROP_IN = """\
[Service]
TimeoutStartSec=300
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
ExecStart=
ExecStart=/usr/bin/kubelet --config=/var/lib/kubelet/config.yaml --kubeconfig=/etc/kubernetes/kubelet.conf \\
    --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf $KUBELET_KUBEADM_ARGS
"""

# A lab host has no DNS, shares the machine's swap, and has a small disk.
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "cgroupDriver": "cgroupfs",
    "failSwapOn": False,
    "resolvConf": "",
    "imageGCHighThresholdPercent": 100,
    "evictionHard": {"nodefs.available": "1%", "imagefs.available": "1%", "memory.available": "50Mi"},
}


def make_images():
    with locked(os.path.join(pods.images(), "lock")):
        for component, name in zip(COMPONENTS, pods.image_names(*COMPONENTS), strict=True):
            binary = os.path.join(CACHE, "kubernetes", "bin", component)
            pods.make_image(pods.images(), f"{component}.tar", name, {component: binary}, [LOADER])


def install(lab, host):
    """Prepares the disk of a host, as the packages of kubelet and kubeadm do."""
    root = lab.root(host)
    pods.install_kubelet(lab, host, [f"{component}.tar" for component in COMPONENTS])
    write(f"{root}/lib/systemd/system/kubelet.service.d/10-kubeadm.conf", DROP_IN)
    os.makedirs(f"{root}/root/.kube")
    os.symlink(ADMIN, f"{root}/root/.kube/config")


def create(lab):
    init(lab, lab.members[0])
    for host in lab.members[1:]:
        join(lab, host)
    # kubeadm returns before kubelet has created the mirror pods. A control plane that has run for a while has them.
    mirrors = [f"pod/{component}-{host.name}" for host in lab.members for component in ("etcd", *COMPONENTS)]
    for mirror in mirrors:
        on(lab, lab.members[0], "kubectl", "wait", "--namespace=kube-system", "--for=create", "--timeout=3m", mirror)


def init(lab, host):
    cluster = document(
        "ClusterConfiguration",
        kubernetesVersion=pods.version(),
        controlPlaneEndpoint=f"{host.ip}:6443",
        etcd={"local": {"imageTag": f"{host.etcd}-0", "extraArgs": pods.extra_arguments(lab)}},
    )
    node = document("InitConfiguration", localAPIEndpoint={"advertiseAddress": host.ip}, nodeRegistration=node_of(host))
    kubeadm(lab, host, [node, cluster, KUBELET], "init", "--skip-phases=preflight,addon")
    for source, target in pods.OPERATOR_FILES:
        mode = 0o600 if target.endswith(".key") else 0o644
        write(lab.path("pki", target), on(lab, host, "cat", f"{PKI}/{source}"), mode=mode, owner=caller_ids())


def join(lab, host):
    """Joins a spare host, or a host after `kubeadm reset`, through the first member."""
    first = lab.members[0]
    for name in SHARED:
        put(lab, host, f"{PKI}/{name}", on(lab, first, "cat", f"{PKI}/{name}"))
    # Discovery by token would wait until the controller manager has signed the cluster's description.
    discovery = "/root/discovery.conf"
    put(lab, host, discovery, on(lab, first, "cat", ADMIN))
    node = document(
        "JoinConfiguration",
        controlPlane={"localAPIEndpoint": {"advertiseAddress": host.ip}},
        discovery={"file": {"kubeConfigPath": discovery}},
        nodeRegistration=node_of(host),
    )
    kubeadm(lab, host, [node], "join", "--skip-phases=preflight")


def node_of(host):
    return {"name": host.name, "criSocket": "unix:///run/containerd/containerd.sock"}


def document(kind, **fields):
    return {"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": kind, **fields}


def kubeadm(lab, host, documents, *arguments):
    put(lab, host, CONFIG, "---\n".join(json.dumps(part, indent=1) + "\n" for part in documents))
    # The unit's first start imports the images. kubeadm restarts the unit, which would interrupt the import.
    on(lab, host, "sh", "-c", "[ -e /var/lib/containerd/imported ] || systemctl start kubelet")
    on(lab, host, "kubeadm", *arguments, "--config", CONFIG)


def put(lab, host, path, text):
    on(lab, host, "sh", "-c", 'mkdir -p "${1%/*}" && umask 077 && cat >"$1"', "sh", path, text=text)


def on(lab, host, *argv, text=None):
    return run([doors.door(lab, host.name), *argv], input=text)
