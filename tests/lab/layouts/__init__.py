"""`lab up --layout NAME --condition NAME`: hosts as real installers set them up.

To add a layout, write its install function and add a `Layout` to the list at the end of the same module. Then add a
test to tests/lab/platforms/chain.rs and a row to docs/development/tested-setups.md.
"""

import argparse
import os
import subprocess

import doors
from spec import JUMP, Host, Lab
from system import LabError, caller_ids, read, run, write

from . import ansible, certificates, conditions, docker, facts, logins, manual, packages
from .model import Disk, lines

LAYOUTS = {layout.name: layout for module in (packages, ansible, manual, docker) for layout in module.LAYOUTS}
CONDITIONS = {condition.name: condition for module in (conditions, logins) for condition in module.CONDITIONS}

# Options of `up` that a layout decides or does not support.
EXCLUDED_OPTIONS = ("pods", "kubeadm", "engine", "spare", "tls", "v2", "data_mount", "no_start")


def listing() -> str:
    rows = []
    for title, entries in (("Layouts:", LAYOUTS), ("Conditions:", CONDITIONS)):
        rows += [title, *(f"  {name:17} {entry.summary}" for name, entry in entries.items())]
    return "\n".join(rows)


def complete_options(options: argparse.Namespace) -> None:
    """Sets the options of `up` that follow from the layout."""
    options.layout = options.layout or "debian"
    for names, known in (([options.layout], LAYOUTS), (options.condition, CONDITIONS)):
        if unknown := [name for name in names if name not in known]:
            raise LabError(f"unknown layout or condition {unknown[0]}; `lab layouts` lists them")
    for name in EXCLUDED_OPTIONS:
        if getattr(options, name):
            raise LabError(f"--layout and --condition cannot be combined with --{name.replace('_', '-')}")
    layout = LAYOUTS[options.layout]
    for name in ("v1-certificate", "intermediate-ca"):
        if name in options.condition and not layout.certificates:
            raise LabError(f"the condition {name} needs TLS, which the layout {layout.name} does not use")
    options.etcd = options.etcd or layout.etcd
    options.tls = layout.certificates is not None
    options.engine, options.unit, options.ssh_user = layout.engine, layout.unit, layout.ssh_user
    options.inventory = "smallest"
    options.loopback_only = layout.loopback_only
    if layout.loopback_only:
        options.members = 1

    options.condition = resolve_conditions([*options.condition, *layout.conditions])
    for name in options.condition:
        vars(options).update(CONDITIONS[name].options)


def resolve_conditions(requested: list[str]) -> list[str]:
    """Adds the implied conditions at the end, where their ssh options have the lowest priority."""
    names = []
    pending = list(requested)
    while pending:
        name = pending.pop(0)
        if name not in names:
            names.append(name)
            pending += CONDITIONS[name].implies

    for name in names:
        for other in CONDITIONS[name].excludes:
            if other in names:
                raise LabError(f"the conditions {name} and {other} cannot be combined")
    return names


def conditions_of(lab: Lab) -> list[conditions.Condition]:
    return [CONDITIONS[name] for name in lab.conditions]


def disk_of(lab: Lab, host: Host) -> Disk:
    return Disk(lab, host, LAYOUTS[lab.layout])


def prepare(lab: Lab) -> None:
    """Adapts the bastion's files, and writes layout.json for tests."""
    layout = LAYOUTS[lab.layout]
    if layout.certificates:
        certificates.issue_for_members(lab, layout.certificates)

    # For the sockets and files that the operator's own processes create.
    os.mkdir(lab.path("operator"))
    os.chown(lab.path("operator"), *caller_ids())

    ssh_config = ""
    for condition in conditions_of(lab):
        if condition.prepare:
            condition.prepare(lab)
        if condition.ssh_config:
            ssh_config += condition.ssh_config(lab)
    ssh_config += lines("Host *", "  ConnectTimeout 20", "")
    write(lab.path("ssh", "config"), ssh_config + read(lab.path("ssh", "config")))
    facts.save(lab, layout, [part.bystander for part in (layout, *conditions_of(lab)) if part.bystander])


def install(lab: Lab, host: Host) -> None:
    """Writes the files of the conditions and of the layout to the host's disk."""
    disk = disk_of(lab, host)
    if host.name == JUMP:
        for condition in conditions_of(lab):
            if condition.install_on_jump:
                condition.install_on_jump(disk)
        return

    for condition in conditions_of(lab):
        if condition.install:
            condition.install(disk)
    if disk.layout.engine:
        docker.install_engine(disk)
    disk.layout.install(disk)


def start(lab: Lab) -> None:
    """Starts etcd on all hosts in parallel. Enabled units are already starting."""
    layout = LAYOUTS[lab.layout]
    processes = []
    for host in lab.members:
        argv = [doors.door(lab, host.name), "sh", "-c", layout.first_start or layout.control("start")]
        processes.append(subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True))
    for host, process in zip(lab.members, processes):
        _, errors = process.communicate()
        if process.returncode != 0:
            raise LabError(f"failed to start etcd on {host.name}: {errors.strip()}")


def finish(lab: Lab) -> None:
    """Applies the parts of the layout and of the conditions that follow the first start."""
    command = LAYOUTS[lab.layout].once_healthy
    for host in lab.etcd_hosts:
        if command:
            run([doors.door(lab, host.name), "sh", "-c", command])
        for condition in conditions_of(lab):
            if condition.apply:
                condition.apply(lab, host)

    for condition in conditions_of(lab):
        if condition.finish:
            condition.finish(lab)
