"""layout.json: what a test needs to know about a layout, mostly as shell commands for the hosts."""

import json

from spec import Lab
from system import write

from .model import Disk, Layout


def save(lab: Lab, layout: Layout, bystanders: list[str]) -> None:
    disks = [Disk(lab, host, layout) for host in lab.members]
    facts = {
        "members": [{"host": disk.host.name, "name": disk.member, "data_dir": disk.data_dir} for disk in disks],
        "has_unit": not layout.container,
        "start": layout.control("start"),
        "stop": layout.control("stop"),
        "debug_lines": debug_lines(layout),
        "service_state": service_state(layout),
        "invariants": "; ".join(["ls /etc/systemd/system/*.wants | grep '^etcd[-@.]'", *bystanders, "true"]),
    }
    write(lab.path("layout.json"), json.dumps(facts, indent=1) + "\n")


def debug_lines(layout: Layout) -> str:
    """Prints etcd's log lines of level debug, in each of the formats and places that the layouts use."""
    if layout.container:
        log = f"{layout.engine} logs {layout.container}"
    else:
        log = f"journalctl --unit={layout.unit} --all --output=json; cat /var/log/etcd.log"
    return f"""{{ {log}; }} 2>&1 | grep -E 'level[\\":]+debug| D [|] |"PRIORITY":"7"'"""


def service_state(layout: Layout) -> str:
    """Prints text that changes when etcd is started, stopped or reconfigured."""
    if layout.container:
        fields = "{{.Id}} {{.State.Status}} {{.State.StartedAt}} {{.HostConfig.RestartPolicy}}"
        return f"{layout.engine} inspect --format '{fields}' {layout.container}"
    return f"systemctl cat {layout.unit}; systemctl show {layout.unit} --property=MainPID,ActiveState,UnitFileState"
