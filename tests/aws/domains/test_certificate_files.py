"""Certificate files as Windows and OpenSSL write them."""

import json
import re
import subprocess

import pytest
from aggregate_support import run
from cryptography.hazmat.primitives.serialization import Encoding, pkcs7
from lambda_support import unique
from tls_support import Identity

ATTRIBUTES = "Bag Attributes\r\n    friendlyName: Büro\r\n".encode("latin-1")


def test_text_outside_pem_blocks_can_have_any_encoding(cluster, tmp_path):
    site, name, file = Identity(tmp_path, "site.example.test"), unique("site"), tmp_path / "site.pem"
    certificate, key = ATTRIBUTES + site.pem.encode(), ATTRIBUTES + site.key_pem.encode()
    file.write_bytes(certificate + key)
    assert cluster.cli("certificate", "import", name, "--certificate", file)["certificate"] == site.pem
    manifest = {"kind": "Certificate", "name": name, "spec": {"certificate": {"valueFrom": {"file": str(file)}}}}
    applied = run(cluster, "apply", "-f", "-", stdin=json.dumps(manifest))
    assert "unchanged" in applied.stdout, applied.stderr
    cluster.client("acm").import_certificate(Certificate=certificate, PrivateKey=key)
    file.write_bytes(certificate)
    assert cluster.cli("trust-store", "create", name, "--certificates", file)["certificates"] == site.pem
    file.write_bytes(certificate.replace(b"MII", b"M\xfcII", 1))
    assert "not valid Base64" in run(cluster, "trust-store", "set", name, "--certificates", file).stderr


@pytest.mark.parametrize(("encoding", "label"), [(Encoding.DER, b"PKCS7"), (Encoding.PEM, b"PKCS7"), (Encoding.PEM, b"CERTIFICATE")])
def test_the_error_for_a_pkcs7_bundle_has_a_command_that_converts_it(cluster, tmp_path, encoding, label):
    root, create = Identity(tmp_path, "root", is_ca=True), ("trust-store", "create", unique("store"), "--certificates")
    (tmp_path / "FILE").write_bytes(pkcs7.serialize_certificates([root.certificate], encoding).replace(b" PKCS7", b" " + label))
    [command] = set(re.findall("`(openssl pkcs7 -print_certs .*?)`", run(cluster, *create, tmp_path / "FILE").stderr))
    subprocess.run(command.split(), cwd=tmp_path, check=True)
    assert cluster.cli(*create, tmp_path / "FILE.pem")["certificates"] == root.pem
