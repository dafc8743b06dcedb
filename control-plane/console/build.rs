//! Builds the front end in `web`.

fn main() -> std::io::Result<()> {
    sluice_web::build::embed("web console", &["proto", "common/web/design", "deploy/docs"])
}
