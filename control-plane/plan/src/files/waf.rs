//! WAF resources in configuration files. They refer to each other by name, and are exported without IDs.

use serde_json::Value;
use sluice_model::{codes, waf_arn::WafKind};
use sluice_proto::model::{Diagnostic, IpSet, RegexPatternSet, RuleGroup, WebAcl};

use super::{
    document::{FileDocument, adopt_id},
    export::json_of,
};
use crate::{StateView, error::AdminError, planner::WafTarget};

/// Implements `FileDocument` for WAF types. Write `Type(field)` if the type has rules in `field`.
macro_rules! impl_file_document {
    ($($kind:ident $(($rules:ident))?),+) => {$(
        impl FileDocument for $kind {
            fn identify(&mut self, name: &str, view: &StateView) -> Result<Option<u64>, AdminError> {
                name.clone_into(&mut self.name);
                let expected = adopt_id(self, view, stringify!($kind), "remove the ID, or use another name")?;
                // Messages show IDs, so the name is the most readable one.
                if self.id.is_empty() {
                    name.clone_into(&mut self.id);
                }
                Ok(expected)
            }

            fn into_json(mut self, _view: &StateView) -> Value {
                $(sluice_waf::visit_references(&mut self.$rules, &mut |kind, reference, _| {
                    *reference = waf_name(_view, kind, reference);
                });)?
                self.id.clear();
                json_of(&self)
            }

            fn warning(spec: &Value) -> Option<Diagnostic> {
                encoding_warning(spec)
            }
        }
    )+};
}

impl_file_document!(IpSet, RegexPatternSet, RuleGroup(rules), WebAcl(rules));

fn encoding_warning(spec: &Value) -> Option<Diagnostic> {
    let (encoded, text) = sluice_waf::encoded_search_string(spec)?;
    let message = format!("every SearchString looks like Base64, but is read as text: {encoded:?}, not {text:?}");
    let warning = sluice_model::Diagnostic::warning(codes::SEARCH_STRING_ENCODING, "spec.rules", message);
    Some(warning.hint("if the rules come from the AWS CLI, rename the field to SearchStringBase64").into())
}

/// Returns the name of the WAF resource that `reference` names.
pub(super) fn waf_name(view: &StateView, kind: WafKind, reference: &str) -> String {
    WafTarget::find(view, kind, reference).map_or_else(|| reference.to_owned(), |target| target.name)
}
