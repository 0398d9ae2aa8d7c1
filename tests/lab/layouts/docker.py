"""Layouts in which etcd runs in a Docker container."""

from functools import partial

import containers

from .ansible import KUBESPRAY_SSL, kubespray_configuration
from .model import Certificates, Disk, Layout, continued, flags, lines, variables, without
from .packages import DEBIAN_UNIT_STATE, debian_package

NEEDS_DOCKER = ("Requires=docker.service", "After=docker.service")

FLATCAR_WRAPPER = """\
#!/bin/bash
set -e
# etcd rejects a setting that is both a flag and a variable.
for argument; do
    [[ $argument != --name* ]] || unset ETCD_NAME
done
host_data_dir=$ETCD_DATA_DIR
ETCD_DATA_DIR=/var/lib/etcd
install -d -m 700 "$host_data_dir"
chown -R etcd:etcd "$host_data_dir"
/usr/bin/docker rm -f etcd-member || true
HELPER/usr/bin/docker run --name etcd-member --network=host \\
    -u $(id -u ${ETCD_USER}):$(id -g ${ETCD_USER}) -v ${host_data_dir}:/var/lib/etcd:rw \\
    --env-file <(env) --entrypoint /usr/local/bin/etcd \\
    ${ETCD_IMAGE:-${ETCD_IMAGE_URL}:${ETCD_IMAGE_TAG}} "$@"
"""

# Takes the arguments of Flatcar's sdnotify-proxy, but does not forward notifications.
NOTIFY_PROXY = """\
#!/bin/sh
shift
exec "$@"
"""

# The hosts do not have Compose.
COMPOSE_CREATE = r"""#!/bin/sh
# compose-create [NAME=VALUE]...
# Sets these variables in compose.yaml, and replaces the container as `docker compose up --no-start` does.
set -e
file=/srv/etcd/compose.yaml
for variable; do
    sed -i "/^ *- ${variable%%=*}=/d" $file
    echo "      - $variable" >>$file
done
docker stop etcd-etcd-1 2>/dev/null && docker rm etcd-etcd-1
label=--label=com.docker.compose
docker create --name=etcd-etcd-1 --restart=unless-stopped --network=host --volume=/srv/etcd/data:/etcd-data \
    $label.project=etcd $label.service=etcd $label.project.working_dir=/srv/etcd $label.project.config_files=$file \
    $(sed -n 's/^ *- /--env=/p' $file) $(sed -n 's/^ *image: //p' $file)
"""


def install_engine(disk: Disk) -> None:
    """Docker, which starts at boot and loads etcd's image."""
    prepare = "/usr/lib/etcdops-lab/prepare"
    unit = "/lib/systemd/system/docker.service"
    disk.write(prepare, containers.PREPARE.format(image=image(disk), file=f"etcd-{disk.host.etcd}.tar"), 0o755)
    disk.write(unit, containers.DOCKERD)
    disk.write(f"{unit}.d/image.conf", lines("[Service]", f"ExecStartPost={prepare} docker", "TimeoutStartSec=0"))
    disk.enable("docker", unit)


def image(disk: Disk) -> str:
    return f"{containers.IMAGE}:v{disk.host.etcd}"


def kubespray(disk: Disk) -> None:
    kubespray_configuration(disk)
    disk.binaries("/usr/local/bin", ("etcdctl", "etcdutl"))
    command = continued(
        "/usr/bin/docker run",
        "--restart=on-failure:5",
        "--env-file=/etc/etcd.env",
        "--net=host",
        f"-v {KUBESPRAY_SSL}:{KUBESPRAY_SSL}:ro",
        f"-v {disk.data_dir}:{disk.data_dir}:rw",
        f"--name={disk.member}",
        image(disk),
        "/usr/local/bin/etcd",
        '"$@"',
    )
    disk.write("/usr/local/bin/etcd", lines("#!/bin/bash", command), 0o755)
    disk.unit(
        "/etc/systemd/system/etcd.service",
        "User=root",
        "EnvironmentFile=-/etc/etcd.env",
        f"ExecStartPre=-/usr/bin/docker rm -f {disk.member}",
        "ExecStart=/usr/local/bin/etcd",
        f"ExecStop=/usr/bin/docker stop {disk.member}",
        "Restart=always",
        "RestartSec=15s",
        "TimeoutStartSec=30s",
        dependencies=("After=docker.service",),
    )


def flatcar(disk: Disk, helper: str) -> None:
    disk.binaries("/usr/bin", ("etcdctl",))
    wrapper = "/usr/lib/coreos/etcd-wrapper"
    disk.write(wrapper, FLATCAR_WRAPPER.replace("HELPER", helper), 0o755)
    disk.write("/usr/libexec/sdnotify-proxy", NOTIFY_PROXY, 0o755)
    defaults = {
        "image-url": containers.IMAGE,
        "image-tag": f"v{disk.host.etcd}",
        "name": "%m",
        "user": "etcd",
        "data-dir": disk.data_dir,
    }
    command = f"ExecStart={wrapper} $ETCD_OPTS"
    disk.unit(
        "/lib/systemd/system/etcd-member.service",
        *(f'Environment="{line}"' for line in variables(defaults)),
        command,
        "ExecStop=/usr/bin/docker stop etcd-member",
        "Restart=always",
        "RestartSec=10s",
        "TimeoutStartSec=0",
        dependencies=(*NEEDS_DOCKER, "Conflicts=etcd.service"),
    )
    listen = {
        "listen-client-urls": f"http://{disk.host.ip}:2379,http://0.0.0.0:4001",
        "listen-peer-urls": "http://0.0.0.0:2380",
    }
    words = flags(without(disk.settings(more=listen), "data-dir"), quote='"')
    drop_in = lines("[Service]", "ExecStart=", continued(command, *words))
    disk.write("/etc/systemd/system/etcd-member.service.d/20-member.conf", drop_in)


def compose(disk: Disk) -> None:
    disk.directory(disk.data_dir)
    inside = {
        "data-dir": "/etcd-data",
        "listen-client-urls": "http://0.0.0.0:2379",
        "listen-peer-urls": "http://0.0.0.0:2380",
    }
    service = {"image": image(disk), "restart": "unless-stopped", "network_mode": "host"}
    text = lines(
        "services:",
        "  etcd:",
        *(f"    {name}: {value}" for name, value in service.items()),
        f"    volumes: [{disk.data_dir}:/etcd-data]",
        "    environment:",
        *(f"      - {line}" for line in variables(disk.settings(more=inside))),
    )
    disk.write("/srv/etcd/compose.yaml", text)
    disk.write("/usr/local/bin/compose-create", COMPOSE_CREATE, 0o755)


def leftover(disk: Disk) -> None:
    debian_package(disk)
    disk.binaries("/usr/bin", ("etcdctl", "etcdutl"))
    disk.directory(disk.data_dir)
    engine = f"/usr/bin/docker run --rm --name etcd --net=host -v {disk.data_dir}:/etcd-data {image(disk)}"
    words = flags(disk.settings(more={"data-dir": "/etcd-data"}), " ")
    disk.unit(
        "/etc/systemd/system/etcd-docker.service",
        "ExecStartPre=-/usr/bin/docker rm -f etcd",
        " ".join([f"ExecStart={engine} /usr/local/bin/etcd", *words]),
        "ExecStop=/usr/bin/docker stop etcd",
        "Restart=always",
        "RestartSec=10",
        dependencies=NEEDS_DOCKER,
    )


LAYOUTS = (
    Layout(
        "kubespray-docker",
        "a script named etcd that runs Docker with --env-file",
        kubespray,
        certificates=Certificates(shared=True),
        member="etcd{number}",
        engine="docker",
    ),
    Layout(
        "flatcar",
        'etcd-member.service: a wrapper passes "$@" through a helper to Docker',
        partial(flatcar, helper="/usr/libexec/sdnotify-proxy /run/etcd-notify "),
        member="demo-{number}",
        unit="etcd-member",
        engine="docker",
    ),
    Layout(
        "docker-script",
        "like flatcar, but the wrapper runs Docker directly",
        partial(flatcar, helper=""),
        member="demo-{number}",
        unit="etcd-member",
        engine="docker",
    ),
    Layout(
        "compose",
        "a container with a restart policy and no unit",
        compose,
        data_dir="/srv/etcd/data",
        container="etcd-etcd-1",
        engine="docker",
        first_start="systemctl start docker && compose-create && docker start etcd-etcd-1",
    ),
    Layout(
        "leftover",
        "etcd-docker.service next to a stopped etcd.service",
        leftover,
        data_dir="/srv/etcd",
        unit="etcd-docker",
        bystander=DEBIAN_UNIT_STATE,
        engine="docker",
    ),
)
