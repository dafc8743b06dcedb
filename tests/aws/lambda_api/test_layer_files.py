"""Layers in configuration files and backups."""

import subprocess

import pytest
from files_support import apply, document, effects, rejection, write
from harness import SLUICE, archive
from secure_cluster import start_control_nodes

PUBLIC = "arn:aws:lambda:eu-west-1:111111111111:layer:Tools"


@pytest.fixture
def nodes(tmp_path):
    for name in ("one", "two", "code"):
        (tmp_path / f"{name}.zip").write_bytes(archive({name: name}))
    with start_control_nodes(tmp_path, "--plaintext") as started:
        yield started


def layer(*archives, name="tools"):
    return document("Layer", name, versions={str(number): {"code": {"path": f"{path}.zip"}} for number, path in enumerate(archives, 1)})


def function(*arns):
    return document("Function", "f", runtime="provided.al2023", code={"path": "code.zip"}, layers=[{"arn": arn} for arn in arns])


def export(nodes, kind):
    command = [SLUICE, "--control", nodes.admin_url, "-o", "yaml", "get", kind, "--code-dir", "exported"]
    path = nodes.directory / f"{kind}.yaml"
    path.write_bytes(subprocess.check_output(command, cwd=nodes.directory, timeout=120))
    return path


def test_layers_survive_exports_pruning_and_restores(nodes, tmp_path_factory):
    path = write(nodes.directory, function("tools:2"), layer("one", "two"))
    assert nodes.run("diff", "-f", path).returncode == 1
    for effect in ("created", "unchanged"):
        assert effects(nodes.cli("apply", "--owner", "team", "-f", path)) == [effect] * 2
    assert apply(nodes, document("Layer", "tools")) == ["unchanged"]
    exported = ["-f", export(nodes, "Function"), "-f", export(nodes, "Layer")]
    assert effects(nodes.cli("apply", *exported)) == ["unchanged"] * 2
    nodes.cli("cluster", "backup", nodes.directory / "backup")
    pruned = nodes.cli("apply", "--owner", "team", "--prune", "--yes", "-f", write(nodes.directory, function("tools:2")))
    assert effects(pruned) == ["unchanged", "deleted"]
    assert apply(nodes, function("tools:2")) == ["unchanged"]
    with start_control_nodes(tmp_path_factory.mktemp("other"), "--plaintext") as other:
        assert effects(other.cli("apply", *exported[:2])) == ["created"]
        key = nodes.directory / "control-0/cluster.key"
        other.cli("cluster", "restore", nodes.directory / "backup", "--yes", "--cluster-key-file", key)
        assert export(other, "Layer").read_text() == exported[3].read_text()


def test_a_public_layer_needs_a_mapping(nodes):
    public = function(f"{PUBLIC}:7")
    assert f"--layer-mapping {PUBLIC}=NAME" in rejection(nodes, public)
    apply(nodes, document("Account", "account", layerMappings={PUBLIC: "tools"}))
    assert "sluice layer publish tools" in rejection(nodes, public)
    apply(nodes, public, layer("one"))
    apply(nodes, layer("one", "two"))
    assert effects(nodes.cli("apply", "-f", export(nodes, "Function"))) == ["unchanged"]
    assert apply(nodes, public) == ["changed"]


def test_the_limits_of_lambda_apply(nodes):
    (nodes.directory / "large.zip").write_bytes(archive({"zeros": bytes(51 << 20)}))
    apply(nodes, layer("one", "two"), *(layer("large", name=name) for name in "abcde"))
    large = [f"{name}:1" for name in "abcde"]
    assert apply(nodes, function(*large[:4])) == ["created"]
    assert "unpacked-too-large" in rejection(nodes, function(*large))
    assert "at most 5 layers" in rejection(nodes, function(*large, "tools:1"))
    assert "only one version" in rejection(nodes, function("tools:1", "tools:2"))
    assert "NAME:VERSION" in rejection(nodes, function("tools"))
    assert "only its policy can change" in rejection(nodes, layer("two"))
