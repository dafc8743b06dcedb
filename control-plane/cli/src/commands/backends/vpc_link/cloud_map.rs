//! The flags that set how a VPC link calls AWS Cloud Map.

use clap::Args;
use sluice_proto::{admin::PatchOperation, model::CloudMapSettings};

use crate::args::patch::replace;

#[derive(Debug, Args)]
pub(crate) struct CloudMapFlags {
    /// Credential that signs the calls to AWS Cloud Map; see `sluice credential` [default: cloud-map]
    #[arg(long, value_name = "NAME")]
    cloud_map_credential: Option<String>,
    /// AWS region of cloudmap:// targets [default: the cluster's region]
    #[arg(long, value_name = "REGION")]
    cloud_map_region: Option<String>,
    /// Seconds between two lookups of a Cloud Map service, 1 to 300 [default: 10]
    #[arg(long, value_name = "SECONDS")]
    cloud_map_refresh_seconds: Option<i32>,
}

impl CloudMapFlags {
    /// Returns the settings of a new link, if any flag is set.
    pub(super) fn document(self) -> Option<CloudMapSettings> {
        let settings = CloudMapSettings {
            credential: self.cloud_map_credential,
            region: self.cloud_map_region,
            refresh_interval_seconds: self.cloud_map_refresh_seconds,
        };
        Some(settings).filter(|settings| *settings != CloudMapSettings::default())
    }

    /// Returns the patch operations for the flags that are set.
    pub(super) fn operations(self) -> Vec<PatchOperation> {
        let fields = [
            ("credential", self.cloud_map_credential),
            ("region", self.cloud_map_region),
            ("refreshIntervalSeconds", self.cloud_map_refresh_seconds.map(|seconds| seconds.to_string())),
        ];
        fields.into_iter().filter_map(|(field, value)| Some(replace(format!("cloudMap/{field}"), value?))).collect()
    }
}
