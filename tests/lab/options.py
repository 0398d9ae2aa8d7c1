"""The lab's command line."""

import argparse

import base

EPILOG = """\
examples:
  tests/lab/lab up --members 3 --spare 1 --etcd 3.5.35 --tls
  tests/lab/lab bastion etcdops health        (the machine's files, the lab's network and names)
  tests/lab/lab etcdctl endpoint status -w table
  tests/lab/lab ssh etcd-2 sudo systemctl status etcd
  tests/lab/lab cut etcd-3 --from etcd-1 --port 2380;  tests/lab/lab heal etcd-3
  tests/lab/lab down
  tests/lab/lab up --kubeadm --members 1;  tests/lab/lab exec etcd-1 kubectl get pods -A
  tests/lab/lab up --layout kubespray --condition max-sessions-1 --condition umask

Several labs stand side by side: give each a --name. The hosts are etcd-1, etcd-2, …, spares last.
"""


TAKES_HOST = {"ssh": True, "exec": True, "bastion": False, "etcdctl": False}  # and then a command, word by word


def parse(argv):
    """argparse would take the options of a command that we pass on for our own: a `--` before it says where it starts."""
    if argv and argv[0] in TAKES_HOST:
        at, host_due = 1, TAKES_HOST[argv[0]]
        while at < len(argv):
            if argv[at] == "--name":
                at += 2
            elif argv[at].startswith("--name=") or argv[at] in ("-h", "--help"):
                at += 1
            elif host_due:
                at, host_due = at + 1, False
            else:
                break
        if at < len(argv) and argv[at] != "--":
            argv = argv[:at] + ["--"] + argv[at:]
    return parser().parse_args(argv)


def parser():
    top = argparse.ArgumentParser(prog="lab", epilog=EPILOG, formatter_class=argparse.RawDescriptionHelpFormatter,
                                  description="Real hosts (systemd, sshd, sudo, etcd) on one machine, for tests.")
    commands = top.add_subparsers(dest="command", required=True, metavar="COMMAND")
    add_up(commands)

    def command(name, help, host=False, argv=None):
        sub = commands.add_parser(name, help=help)
        sub.add_argument("--name", default="lab", help="which lab (default: lab)")
        if host:
            sub.add_argument("host")
        if argv:
            sub.add_argument("argv", nargs=argparse.REMAINDER, metavar=argv)
        return sub

    command("down", "take the lab down; no error when there is none")
    command("status", "what the hosts do")
    command("env", "shell exports for work in the bastion")
    command("ssh", "log in, or run a command, through ssh from the bastion", host=True, argv="CMD")
    command("exec", "run a command on the host as root, past ssh", host=True, argv="CMD")
    command("bastion", "run a command of this machine in the lab's network", argv="CMD")
    link = command("link", "like `bastion`, over a slow link; prints the time and the traffic", argv="CMD")
    link.add_argument("--rtt-ms", type=int, default=80, help="round-trip time (default %(default)s)")
    link.add_argument("--mbit", type=int, default=50, help="bandwidth in each direction (default %(default)s)")
    command("etcdctl", "run etcdctl in the bastion with the lab's endpoints and certificates", argv="ARG")
    command("kill", "power cut: every process of the host at once", host=True)
    start = command("start", "switch the host on again and wait for its sshd", host=True)
    start.add_argument("--no-wait", action="store_true", help="do not wait for sshd")
    cut = command("cut", "pull the host's cable, or with options set a firewall on it", host=True)
    cut.add_argument("--from", dest="source", metavar="HOST", help="only between the host and this one (or `bastion`)")
    cut.add_argument("--port", type=int, help="only this TCP port")
    cut.add_argument("--one-way", action="store_true", help="only what comes to the host; what it sends goes through")
    cut.add_argument("--reject", action="store_true", help="refuse connections to the host instead of dropping packets")
    command("heal", "put the cable in and take all cuts of the host away", host=True)
    command("freeze", "SIGSTOP to the host's etcd", host=True)
    command("thaw", "SIGCONT to the host's etcd", host=True)
    fill = command("fill", "fill the disk that the data directory lies on (`up` with --disk-mb)", host=True)
    fill.add_argument("--leave-kb", type=int, default=0, help="how much stays free (default 0)")
    command("unfill", "take the filling away", host=True)
    command("join", "run kubeadm join --control-plane on a spare or reset host (`up` with --kubeadm)", host=True)
    use = command("use", "change the host's etcd programs to another version (the service is not restarted)", host=True)
    use.add_argument("version")
    command("logins", "count the host's accepted and failed SSH logins and sudo attempts, as JSON", host=True)
    code = command("code", "print the next one-time code for the host's sshd", host=True)
    code.add_argument("--sudo", action="store_true", help="print the next code for sudo instead")
    command("revoke-key", "make the host reject the operator's key", host=True)
    command("restore-key", "make the host accept the operator's key again", host=True)
    session = command("session", "expire or renew the session of the conditions proxy-session and proxy-browser")
    session.add_argument("action", choices=("expire", "renew"))
    command("touches", "count the confirmations that the condition slow-agent has requested")
    add_release(commands.add_parser("base", help="make the hosts' base image"))
    commands.add_parser("versions", help="the etcd versions at hand")
    commands.add_parser("layouts", help="list the layouts and conditions of `up`")
    supervise = commands.add_parser("supervise")  # what `up` starts; not for people
    supervise.add_argument("lab_name")
    supervise.add_argument("maker", type=int)
    supervise.add_argument("owner_pid", type=int)
    return top


def add_release(command: argparse.ArgumentParser) -> None:
    command.add_argument("--debian", choices=base.SUITES, default=base.DEFAULT,
                         help="the Debian release of the hosts (default %(default)s)")


def add_up(commands):
    up = commands.add_parser("up", help="make a lab; returns when its hosts can be worked with")
    up.add_argument("--name", default="lab", help="(default: lab)")
    up.add_argument("--members", type=int, default=3, help="hosts with a running member (default 3)")
    up.add_argument("--spare", type=int, default=0, help="hosts with etcd installed and stopped (default 0)")
    add_release(up)
    up.add_argument("--etcd", help="version, or its beginning: the newest such (default 3.5, with --pods 3.6)")
    up.add_argument("--etcd-per-host", action="append", default=[], metavar="HOST=VERSION")
    up.add_argument("--tls", action="store_true", help="TLS for clients and peers")
    up.add_argument("--client-cert-auth", action="store_true", help="clients must show a certificate")
    up.add_argument("--auth", action="store_true", help="etcd users: root with a password")
    up.add_argument("--v2", action="store_true", help="the v2 API too (3.4, 3.5)")
    up.add_argument("--pods", action="store_true",
                    help="etcd in static pods of a real kubelet, as kubeadm makes them; where and how etcd runs is settled then")
    up.add_argument("--kubeadm", action="store_true",
                    help="like --pods, with a real control plane: kubeadm init on the first member, kubeadm join on the others")
    up.add_argument("--engine", choices=("podman", "docker"), help="etcd in containers, which its unit starts with this engine")
    up.add_argument("--layout", metavar="NAME", help="set etcd up as this installer does (see `lab layouts`)")
    up.add_argument("--condition", action="append", default=[], metavar="NAME",
                    help="restrict the hosts in this way; may be repeated (default layout: debian)")
    up.set_defaults(loopback_only=False)
    up.add_argument("--unit", default="etcd", help="name of etcd's unit (default etcd)")
    up.add_argument("--unit-in-etc", action="store_true", help="unit file in /etc/systemd/system, not /lib")
    up.add_argument("--data-dir", default="/var/lib/etcd/default", help="(default /var/lib/etcd/default)")
    up.add_argument("--data-mount", action="store_true", help="the data directory is a mount point")
    up.add_argument("--disk-mb", type=int, default=4096, help="size of each host's disks in MiB (default 4096)")
    up.add_argument("--config", choices=("env", "dropin", "args", "file"), default="env",
                    help="where etcd's settings stand: environment file, drop-in, arguments, configuration file")
    up.add_argument("--set", action="append", default=[], metavar="ETCD_…=VALUE", help="one more setting of etcd")
    up.add_argument("--ssh-user", choices=("ops", "root"), default="ops")
    up.add_argument("--sudo", choices=("nopasswd", "password", "none"), default="nopasswd")
    up.add_argument("--inventory", choices=("full", "smallest"), default="full",
                    help="smallest: endpoints and ssh only, and of spare hosts their peer URL")
    up.add_argument("--no-start", action="store_true", help="members' etcd is not started either")
    up.add_argument("--settled", action="store_true", help="also wait until the cluster version is decided (some 5 s)")
    up.add_argument("--owner-pid", type=int, default=0, help="take the lab down when this process has ended")
