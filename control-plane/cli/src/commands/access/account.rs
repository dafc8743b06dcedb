//! `account`: cluster-wide settings.

use clap::{Args, Subcommand};
use sluice_model::ids::ACCOUNT_ID;
use sluice_proto::model::{Account, document};

use crate::{
    args::{
        freshness::Freshness,
        patch,
        rate::{Limit, parse_burst, parse_rate},
    },
    client::{
        kinds::ACCOUNT,
        session::{Session, ShowValue},
    },
    commands::access::plan::Limits,
    error::CliError,
};

/// The flag value that removes a setting.
const NONE: &str = "none";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show the cluster-wide settings
    #[command(after_help = "Example:\n  sluice account get")]
    Get(#[command(flatten)] Freshness),
    /// Set the account ID, region, cluster-wide rate limit, user pool issuers or redacted names
    #[command(after_help = "\
Examples:
  sluice account set --account-id 123456789012 --region eu-west-1
  sluice account set --rate 10000/s --burst 5000
  sluice account set --rate none --burst none
  sluice account set --user-pool eu-west-1_AbCdEf123=https://login.example.com/realms/shop
  sluice account set --redact x-patient-id,iban,dateOfBirth")]
    Set(Set),
}

#[derive(Debug, Args)]
pub(crate) struct Set {
    /// 12-digit AWS account ID for ARNs, function events and $context; none restores the default, 000000000000
    #[arg(long, value_name = "ID|none")]
    account_id: Option<String>,
    /// AWS region for ARNs and function environments; none restores the default, us-east-1
    #[arg(long, value_name = "REGION|none")]
    region: Option<String>,
    /// Requests per second, minute or hour across all APIs and callers; defaults to the burst per second; none removes it
    #[arg(long, value_parser = parse_rate, allow_hyphen_values = true, value_name = "10000|10000/s|none")]
    rate: Option<Limit<f64>>,
    /// Requests allowed at once; defaults to one second of the rate; none removes it
    #[arg(long, value_parser = parse_burst, allow_hyphen_values = true, value_name = "N|none")]
    burst: Option<Limit<i32>>,
    /// OpenID Connect issuer that replaces a Cognito user pool; none uses Cognito again; may be repeated
    #[arg(long, value_parser = patch::variable, value_name = "ID=URL|ID=none")]
    user_pool: Vec<(String, String)>,
    /// Headers, parameters and JSON fields to redact from all execution logs; replaces the list; none redacts only credentials
    #[arg(long, value_delimiter = ',', value_name = "NAME[,NAME...]|none")]
    redact: Option<Vec<String>>,
}

impl Command {
    pub(crate) async fn run(self, session: &Session) -> Result<(), CliError> {
        match self {
            Self::Get(freshness) => {
                let session = &session.reading(freshness);
                match ACCOUNT.get(session, &[ACCOUNT_ID], ShowValue::No).await {
                    Err(failure) if failure.code == "not-found" => {
                        session.show(&serde_json::json!({"id": ACCOUNT_ID}));
                        Ok(())
                    }
                    shown => shown,
                }
            }
            Self::Set(set) => set.run(session).await,
        }
    }
}

impl Set {
    async fn run(self, session: &Session) -> Result<(), CliError> {
        let Self { account_id, region, rate, burst, user_pool, redact } = self;
        let limits = Limits::new(rate, burst);
        let mut operations = limits.operations("throttleSettings");
        for (path, value) in [("accountId", &account_id), ("region", &region)] {
            let Some(value) = value else { continue };
            operations.push(if value == NONE { patch::remove(path) } else { patch::replace(path, value) });
        }
        operations.extend(user_pool.iter().map(|(pool, issuer)| {
            let path = format!("userPools/{pool}");
            if issuer == NONE { patch::remove(path) } else { patch::replace(path, issuer) }
        }));
        if redact.iter().flatten().any(|name| name.trim().is_empty()) {
            // Usually an unset shell variable.
            return Err(CliError::usage("--redact contains an empty name; use `--redact none` to clear the list"));
        }
        let trimmed = |names: Vec<String>| names.iter().map(|name| name.trim().to_owned()).collect();
        let redacted: Option<Vec<_>> = redact.map(trimmed).map(|names| if names == [NONE] { vec![] } else { names });
        operations.extend(redacted.iter().map(|names| patch::replace("redactedNames", names.join(","))));
        if operations.is_empty() {
            return Err(CliError::usage("expected --account-id, --region, --rate, --burst, --user-pool or --redact"));
        }
        match session.get(&ACCOUNT, &[ACCOUNT_ID], ShowValue::No).await {
            Ok(_) => ACCOUNT.set(session, &[ACCOUNT_ID], operations).await,
            Err(failure) if failure.code == "not-found" => {
                let account = Account {
                    account_id: account_id.filter(|id| id != NONE),
                    region: region.filter(|region| region != NONE),
                    throttle_settings: limits.throttle(),
                    user_pools: user_pool.into_iter().filter(|(_, issuer)| issuer != NONE).collect(),
                    redacted_names: redacted.unwrap_or_default(),
                    ..Account::default()
                };
                ACCOUNT.create(session, document::Kind::Account(account)).await
            }
            Err(failure) => Err(failure),
        }
    }
}
