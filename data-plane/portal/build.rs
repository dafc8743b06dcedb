//! Builds the portal's front end in `web/` and embeds it.

fn main() -> std::io::Result<()> {
    sluice_web::build::embed("developer portal", &["proto/sluice/portal", "common/web/design"])
}
