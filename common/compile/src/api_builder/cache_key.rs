//! Compiles `cacheNamespace` and `cacheKeyParameters`.

use sluice_model::{Diagnostic, codes};
use sluice_proto::model::Integration;

use crate::{
    api::cache_key::{CacheKey, CacheKeyParameter},
    expression::value_source::{SourceError, ValueSource, source_diagnostic},
};

impl CacheKey {
    /// Reads the cache key of an integration, if it configures one. The diagnostic's path is relative to the method.
    pub(crate) fn read(
        integration: &Integration,
        variables: &[Box<str>],
    ) -> Result<Option<Box<Self>>, Box<Diagnostic>> {
        let namespace = integration.cache_namespace.as_deref().filter(|namespace| !namespace.is_empty());
        if namespace.is_none() && integration.cache_key_parameters.is_empty() {
            return Ok(None);
        }
        let parameters = integration.cache_key_parameters.iter().enumerate().map(|(index, name)| {
            let at = format!("methodIntegration.cacheKeyParameters[{index}]");
            if is_set_only_by_template(name, integration) {
                let message =
                    format!("the method is not cached, because a request template sets {name} only after the lookup");
                let hint = "map it in requestParameters, or name the values that the template reads";
                return Err(Box::new(Diagnostic::warning(codes::CACHE_KEY, at, message).hint(hint)));
            }
            let source = source_of(name, integration, variables)
                .map_err(|error| Box::new(source_diagnostic(&at, name, error)))?;
            Ok(CacheKeyParameter { name: name.as_str().into(), source })
        });
        let parameters = parameters.collect::<Result<_, Box<Diagnostic>>>()?;
        Ok(Some(Box::new(Self { namespace: namespace.map(Into::into), parameters })))
    }

    /// Returns whether a cache key parameter reads the request body.
    pub(crate) fn reads_body(integration: &Integration) -> bool {
        integration.cache_key_parameters.iter().any(|name| name.starts_with("method.request.body"))
    }
}

/// Returns the expression that `requestParameters` maps to the parameter `name`. Header names ignore case.
fn mapping_of<'a>(name: &str, integration: &'a Integration) -> Option<&'a String> {
    let mappings = &integration.request_parameters;
    let is_header = name.starts_with("integration.request.header.");
    let respelled = || mappings.iter().find(|(target, _)| is_header && target.eq_ignore_ascii_case(name));
    mappings.get(name).or_else(|| respelled().map(|(_, source)| source))
}

/// Returns whether `name` is an unmapped integration parameter that a request template may override.
fn is_set_only_by_template(name: &str, integration: &Integration) -> bool {
    let target = name.strip_prefix("integration.request.").and_then(|target| target.split_once('.'));
    let Some((_, parameter)) = target.filter(|_| mapping_of(name, integration).is_none()) else { return false };
    let parameter = parameter.to_ascii_lowercase();
    let overrides =
        |template: &String| template.contains("requestOverride") && template.to_ascii_lowercase().contains(&parameter);
    integration.request_templates.values().any(overrides)
}

/// Returns the source of a cache key parameter. All values of a repeated parameter count, because the backend receives
/// all of them.
fn source_of(name: &str, integration: &Integration, variables: &[Box<str>]) -> Result<ValueSource, SourceError> {
    let source = match (mapping_of(name, integration), name.strip_prefix("integration.request.")) {
        (Some(mapped), _) => ValueSource::parse(mapped, variables),
        // An unmapped parameter passes through under the same name.
        (None, Some(passed)) => ValueSource::parse(&format!("method.request.{passed}"), variables),
        (None, None) => ValueSource::parse(name, variables),
    };
    // If the path has parameters, one was probably renamed, and its values must not share a cache entry.
    let source = if variables.is_empty() { source.or_else(SourceError::into_absent_value) } else { source };
    Ok(match source? {
        ValueSource::Query(name) => ValueSource::MultiQuery(name),
        ValueSource::Header(name) => ValueSource::MultiHeader(name),
        other => other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "integration.request.header.x-client";

    fn integration() -> Integration {
        Integration { cache_key_parameters: vec![KEY.into()], ..Integration::default() }
    }

    #[test]
    fn a_key_finds_the_mapping_of_a_header_in_any_case() {
        let source = "context.identity.clientCert.subjectDN";
        let request_parameters = [("integration.request.header.X-Client".to_owned(), source.to_owned())].into();
        let key = CacheKey::read(&Integration { request_parameters, ..integration() }, &[]).unwrap().unwrap();
        assert_eq!(Some(&key.parameters[0].source), ValueSource::parse(source, &[]).ok().as_ref());
    }

    #[test]
    fn a_key_cannot_name_a_value_that_only_a_template_sets() {
        let with_template = |text: &str| {
            let request_templates = [("application/json".to_owned(), text.to_owned())].into();
            CacheKey::read(&Integration { request_templates, ..integration() }, &[])
        };
        assert!(with_template("#set($context.requestOverride.header.X-Client = $context.authorizer.id)").is_err());
        assert!(with_template("#set($context.requestOverride.header.other = 1)").is_ok());
    }
}
