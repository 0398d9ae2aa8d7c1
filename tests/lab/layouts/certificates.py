"""Replaces the lab's certificates with the kinds that installers issue."""

import os

import pki
from spec import Host, Lab
from system import caller_ids, read, run, write

from .model import Certificates

EC_KEY = ["openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256"]
RSA_KEY = ["openssl", "genrsa", "-traditional", "2048"]


def issue_for_members(lab: Lab, kind: Certificates) -> None:
    if kind == Certificates():
        return
    groups = [lab.hosts] if kind.shared else [[host] for host in lab.hosts]
    for hosts in groups:
        extensions = [f"subjectAltName={alternative_names(hosts, kind)}"]
        if kind.key_usage:
            extensions.append("extendedKeyUsage=serverAuth,clientAuth")
        issue(lab, [host.name for host in hosts], RSA_KEY if kind.shared else EC_KEY, extensions)


def alternative_names(hosts: list[Host], kind: Certificates) -> str:
    names = ["IP:127.0.0.1", *(f"IP:{host.ip}" for host in hosts)]
    if kind.dns_names:
        names += ["DNS:localhost", *(f"DNS:{host.name}" for host in hosts)]
    return ",".join(names)


def issue_v1_for_client(lab: Lab) -> None:
    """Without extensions, OpenSSL 3.0 issues an X.509 version 1 certificate."""
    issue(lab, ["client"], RSA_KEY, [])


def issue_from_intermediate(lab: Lab) -> None:
    """Each member's certificate file has the leaf and the intermediate CA. The CA file has only the root."""
    issue(lab, ["intermediate"], EC_KEY, ["basicConstraints=critical,CA:TRUE", "keyUsage=keyCertSign"])
    for host in lab.hosts:
        names = alternative_names([host], Certificates())
        extensions = [f"subjectAltName={names}", "extendedKeyUsage=serverAuth,clientAuth"]
        issue(lab, [host.name], EC_KEY, extensions, ca="intermediate")
        path = lab.path("pki", f"{host.name}.crt")
        write(path, read(path) + read(lab.path("pki", "intermediate.crt")), owner=caller_ids())


def issue(lab: Lab, names: list[str], make_key: list[str], extensions: list[str], ca: str = "ca") -> None:
    """Issues one certificate, and stores it with its key under each of the names."""
    key = run(make_key)
    for name in names:
        write(lab.path("pki", f"{name}.key"), key, 0o600, caller_ids())
    request = ["openssl", "req", "-new", "-subj", f"/CN={names[0]}", "-key", lab.path("pki", f"{names[0]}.key")]
    sign = ["openssl", "x509", "-req", "-days", pki.DAYS, "-set_serial", str(int.from_bytes(os.urandom(8), "big"))]
    sign += ["-CA", lab.path("pki", f"{ca}.crt"), "-CAkey", lab.path("pki", f"{ca}.key")]
    if extensions:
        write(lab.path("extensions"), "\n".join(extensions) + "\n")
        sign += ["-extfile", lab.path("extensions")]
    certificate = run(sign, input=run(request))
    for name in names:
        write(lab.path("pki", f"{name}.crt"), certificate, owner=caller_ids())
