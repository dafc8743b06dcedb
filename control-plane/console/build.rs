//! Builds the front end in `web`.

fn main() -> std::io::Result<()> {
    sluice_web::build::embed(
        "web console",
        &["proto/sluice/admin", "proto/sluice/model", "proto/sluice/telemetry", "common/web/design"],
    )
}
