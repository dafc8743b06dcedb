//! `join`: adds this machine to a cluster.

use std::path::PathBuf;

use clap::Args;
use serde_json::json;
use sluice_identity::{Dialer, JoinToken, NodeRole, Plaintext, Purpose};

use super::{
    join_command::parse_token,
    machine::Machine,
    node::{Admission, Node},
    settings::{NodeSettings, Override},
};
use crate::{args::Global, error::CliError, input::files, output::Output};

#[derive(Debug, Args)]
#[command(after_help = "\
`sluice init` and `sluice join-command` print this command with its tokens. It writes the settings to /etc/sluice,
enables and starts the systemd services, and waits until the nodes are ready. After a failure, run it again.

Example:
  sluice join --address 10.0.0.2 --control https://10.0.0.1:7100 --join-token-file tokens.txt")]
pub(crate) struct Join {
    #[command(flatten)]
    machine: Machine,
    /// Join tokens: one for each node to run on this machine (a control node, a data node or both)
    #[arg(value_name = "TOKEN", required_unless_present = "join_token_file", conflicts_with = "join_token_file")]
    tokens: Vec<String>,
    /// File with the join tokens, one per line, which keeps them out of the process list; - reads stdin
    #[arg(long, value_name = "FILE")]
    join_token_file: Option<PathBuf>,
    /// Setting of the control or data node, such as data.trusted_proxies=10.0.0.8/31; a listen setting also accepts
    /// just a port. May be repeated
    #[arg(long = "set", value_parser = Override::parse, value_name = "ROLE.KEY=VALUE")]
    overrides: Vec<Override>,
}

impl Join {
    pub(crate) async fn run(self, global: &Global, output: Output) -> Result<(), CliError> {
        let tokens = self.read_tokens()?;
        let (machine, ip) = (&self.machine, self.machine.listen_ip()?);
        machine.check_privileges()?;
        let mut nodes = Vec::new();
        for token in &tokens {
            let settings = NodeSettings::new(token.role, &machine.address, ip, &self.overrides)?;
            let mut control = global.control.clone();
            if token.role == NodeRole::Control {
                control.retain(|url| *url != machine.address.https_url(settings.port("admin")));
            }
            check_urls(&control, token)?;
            let node = Node::inspect(machine, settings.with_control(control))?;
            node.check(Some(&token.cluster_id))?;
            nodes.push((node, token));
        }
        let (mut values, mut lines) = (Vec::new(), Vec::new());
        for (node, token) in &nodes {
            let identity = node.start(Admission::Token(token), output).await?;
            let (value, line) = node.summary(&identity);
            values.push(value);
            lines.push(line);
        }
        let (node, token) = &nodes[0];
        machine.save_ca(&node.ca_path(), output)?;
        let value = json!({"clusterId": token.cluster_id, "address": machine.address.to_string(), "nodes": values});
        output.either(&value, &lines.join("\n"));
        Ok(())
    }

    /// Returns one or two tokens, the control node's first.
    fn read_tokens(&self) -> Result<Vec<JoinToken>, CliError> {
        let text = self.join_token_file.clone().map_or_else(|| Ok(self.tokens.join(" ")), files::text)?;
        let mut tokens = text.split_whitespace().map(parse_token).collect::<Result<Vec<_>, _>>()?;
        tokens.sort_by_key(|token| token.role);
        match tokens.as_slice() {
            [_] => {}
            [control, data] if control.role != data.role && control.cluster_id == data.cluster_id => {}
            _ => {
                let message = "expected one join token, or a control token and a data token of the same cluster";
                return Err(CliError::usage(format!("{message}; `sluice join-command` prints the whole command")));
            }
        }
        match self.overrides.iter().find(|setting| tokens.iter().all(|token| token.role != setting.role)) {
            Some(setting) => {
                let role = setting.role;
                Err(CliError::usage(format!("--set {setting} is for a {role} node, but no join token is for one")))
            }
            None => Ok(tokens),
        }
    }
}

fn check_urls(urls: &[String], token: &JoinToken) -> Result<(), CliError> {
    if urls.is_empty() {
        return Err(CliError::usage("pass the URL of an existing control node, as in --control https://10.0.0.1:7100"));
    }
    let checked = Dialer::of_joining(Some(token), Plaintext::LoopbackOnly).and_then(|dialer| {
        urls.iter().try_for_each(|url| dialer.channel(url, NodeRole::Control, Purpose::Admin).map(drop))
    });
    checked.map_err(|error| CliError::usage(error.to_string()))
}
