//! The cache key of a method: `cacheNamespace` and `cacheKeyParameters`.

use sluice_model::Diagnostic;
use sluice_proto::model::Integration;

use crate::expression::value_source::{SourceError, ValueSource, source_diagnostic};

/// What tells the answers of a method apart.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CacheKey {
    /// Methods with the same namespace and verb have their answers in common; `None`: those of the resource.
    pub namespace: Option<Box<str>>,
    /// The parameters that count.
    pub parameters: Box<[CacheKeyParameter]>,
}

/// A parameter of which each value has an answer of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CacheKeyParameter {
    /// As it is configured.
    pub name: Box<str>,
    /// What it reads: of a parameter of the integration, what that is mapped from.
    pub source: ValueSource,
}

impl CacheKey {
    /// Reads what an integration says; `None` where it says nothing. The path of the diagnostic begins at the integration.
    pub(crate) fn read(
        integration: &Integration,
        variables: &[Box<str>],
    ) -> Result<Option<Box<Self>>, Box<Diagnostic>> {
        let namespace = integration.cache_namespace.as_deref().filter(|namespace| !namespace.is_empty());
        if namespace.is_none() && integration.cache_key_parameters.is_empty() {
            return Ok(None);
        }
        let parameters = integration.cache_key_parameters.iter().enumerate().map(|(place, name)| {
            let source = source_of(name, integration, variables).map_err(|error| {
                Box::new(source_diagnostic(&format!("methodIntegration.cacheKeyParameters[{place}]"), name, error))
            })?;
            Ok(CacheKeyParameter { name: name.as_str().into(), source })
        });
        let parameters = parameters.collect::<Result<_, Box<Diagnostic>>>()?;
        Ok(Some(Box::new(Self { namespace: namespace.map(Into::into), parameters })))
    }

    /// Whether one of these parameters comes from the body.
    pub(crate) fn reads_body(integration: &Integration) -> bool {
        integration.cache_key_parameters.iter().any(|name| name.starts_with("method.request.body"))
    }
}

/// Where the value of a parameter comes from: all its values count, since the backend is sent all.
fn source_of(name: &str, integration: &Integration, variables: &[Box<str>]) -> Result<ValueSource, SourceError> {
    let source = match (integration.request_parameters.get(name), name.strip_prefix("integration.request.")) {
        (Some(mapped), _) => ValueSource::parse(mapped, variables),
        // It goes on as it came.
        (None, Some(passed)) => ValueSource::parse(&format!("method.request.{passed}"), variables),
        (None, None) => ValueSource::parse(name, variables),
    };
    Ok(match source? {
        ValueSource::Query(name) => ValueSource::MultiQuery(name),
        ValueSource::Header(name) => ValueSource::MultiHeader(name),
        other => other,
    })
}
