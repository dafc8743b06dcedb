//! Generates the protobuf messages of `proto/sluice`, without gRPC stubs, and adds serde support to configuration documents.
//!
//! Documents are the messages of `sluice.model.v1`, except its wrappers. Their JSON uses protobuf's JSON names (camelCase by default),
//! rejects unknown fields, and omits absent, empty and internal fields.

use std::{io::Result, path::Path};

use prost_build::Config;

/// Document fields that never appear in JSON: they are bookkeeping, not configuration.
const HIDDEN: [&str; 10] = [
    "level",
    "sealed_value",
    "value_hash",
    "empty_maps",
    "read_only_from_version",
    "publishes_to_topics",
    "reservation_caps_queues",
    "signed_region",
    "former_log_groups",
    "incarnation",
];
/// Wrapper messages in the model package. They appear only in gRPC, so they need no JSON form.
const ENVELOPES: [&str; 2] = ["Document", "Ref"];

fn main() -> Result<()> {
    // Use a path relative to the package, because a cached build script may be reused from another checkout directory.
    let root = Path::new("../../proto");
    println!("cargo:rerun-if-changed={}", root.display());
    let files = proto_files(root)?;
    let mut compiler = protox::Compiler::new([root]).map_err(std::io::Error::other)?;
    compiler.include_source_info(true).include_imports(true).open_files(&files).map_err(std::io::Error::other)?;
    let out = std::env::var_os("OUT_DIR").ok_or_else(|| std::io::Error::other("cargo sets OUT_DIR"))?;
    // Only the compiler's own encoding has custom options. `prost_types` drops them.
    std::fs::write(Path::new(&out).join("descriptors.bin"), compiler.encode_file_descriptor_set())?;
    let descriptors = compiler.file_descriptor_set();
    let mut config = Config::new();
    config.btree_map(["."]);
    config.bytes([".sluice.raft.v1", ".sluice.sync.v1", ".sluice.limit.v1", ".sluice.telemetry.v1", ".sluice.peer.v1"]);
    for file in &descriptors.file {
        if file.package() == "sluice.model.v1" {
            json_form(&mut config, file);
        }
    }
    config.compile_fds(descriptors)
}

fn proto_files(root: &Path) -> Result<Vec<std::path::PathBuf>> {
    let mut found = Vec::new();
    let mut directories = vec![root.to_path_buf()];
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(directory)? {
            let path = entry?.path();
            if path.is_dir() {
                directories.push(path);
            } else if path.extension().is_some_and(|ending| ending == "proto") {
                found.push(path);
            }
        }
    }
    found.sort();
    Ok(found)
}

fn json_form(config: &mut Config, file: &prost_types::FileDescriptorProto) {
    for message in &file.message_type {
        let name = format!(".sluice.model.v1.{}", message.name());
        if ENVELOPES.contains(&message.name()) {
            continue;
        }
        config.message_attribute(&name, "#[derive(serde::Serialize, serde::Deserialize)]");
        config.message_attribute(&name, "#[serde(default, deny_unknown_fields)]");
        for field in &message.field {
            let path = format!("{name}.{}", field.name());
            if HIDDEN.contains(&field.name()) {
                config.field_attribute(path, "#[serde(skip)]");
            } else {
                config.field_attribute(&path, format!("#[serde(rename = \"{}\")]", field.json_name()));
                config.field_attribute(&path, absent_is_left_out(message, field));
            }
        }
    }
}

fn absent_is_left_out(
    message: &prost_types::DescriptorProto,
    field: &prost_types::FieldDescriptorProto,
) -> &'static str {
    use prost_types::field_descriptor_proto::{Label, Type};
    let is_map = message.nested_type.iter().any(|nested| {
        nested.options.as_ref().is_some_and(|options| options.map_entry())
            && field.type_name().ends_with(&format!(".{}", nested.name()))
    });
    match (field.label(), field.r#type()) {
        (Label::Repeated, _) if is_map => "#[serde(skip_serializing_if = \"std::collections::BTreeMap::is_empty\")]",
        (Label::Repeated, _) => "#[serde(skip_serializing_if = \"Vec::is_empty\")]",
        _ if field.proto3_optional() => "#[serde(skip_serializing_if = \"Option::is_none\")]",
        (_, Type::Message) => "#[serde(skip_serializing_if = \"Option::is_none\")]",
        (_, Type::String) => "#[serde(skip_serializing_if = \"String::is_empty\")]",
        _ => "#[serde(skip_serializing_if = \"crate::is_zero\")]",
    }
}
