//! `completion`: generates shell completion scripts.

use clap::{Args, ValueEnum};
use clap_complete::{Shell, generate};

use crate::output::Output;

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Known {
    Bash,
    Zsh,
    Fish,
}

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  source <(sluice completion bash)")]
pub(crate) struct Completion {
    /// Shell to generate the script for
    #[arg(value_enum)]
    shell: Known,
}

impl Completion {
    pub(crate) fn run(self, mut cli: clap::Command, output: Output) {
        let shell = match self.shell {
            Known::Bash => Shell::Bash,
            Known::Zsh => Shell::Zsh,
            Known::Fish => Shell::Fish,
        };
        let mut script = Vec::new();
        generate(shell, &mut cli, "sluice", &mut script);
        output.bytes(&script);
    }
}
