//! A row of the table of resource types, and the lifecycle that most types share.

use serde_json::{Value, json};
use sluice_plan::document::resource_kind::KindLayout;
use sluice_proto::{model::Kind, raft::Table};

use super::{
    apis::endpoint,
    shape::{Case, Problems, Shape},
    step::{Request, Result, Step, unless_missing},
};
use crate::stacks::{
    context::Context,
    evaluation::equivalence,
    resource_type::{Physical, Properties, ResourceType},
};

/// A resource type. Lists of names are separated by spaces.
pub(super) struct Row {
    /// The type without `AWS::`.
    pub(super) name: &'static str,
    /// The kind of the resource's own document; `None` if it is a part of another.
    pub(super) kind: Option<Kind>,
    pub(super) shape: Shape,
    pub(super) required: &'static str,
    /// The properties whose change replaces the resource; `*` for all.
    pub(super) replaced_by: &'static str,
    /// The property that gets a generated name if it is missing, and the name's maximum length.
    pub(super) generated_name: Option<(&'static str, usize)>,
    /// The properties or attributes for the labels in the path of an operation. One further label gets the value of `Ref`.
    pub(super) labels: &'static str,
    pub(super) create: &'static str,
    pub(super) update: Update,
    /// The properties that a merge applies only if they change, each with the field of the document that it sets.
    pub(super) applied_on_change: &'static [(&'static str, &'static str)],
    pub(super) delete: &'static str,
    /// The operation that returns the attributes, if the response of `create` does not suffice.
    pub(super) read: &'static str,
    /// The value of `Ref`, as a [pattern](Step::expand).
    pub(super) reference: &'static str,
    /// The names and patterns of the attributes. A name can end with `*`.
    pub(super) attributes: &'static [(&'static str, &'static str)],
    /// Finds the problems that `shape` cannot express.
    pub(super) check: fn(&Value) -> Problems,
    /// Returns a warning for each property that has no effect.
    pub(super) warnings: fn(&Value) -> Vec<String>,
    /// Adjusts the members where CloudFormation differs from the operation.
    pub(super) prepare: fn(&mut Step<'_>),
    /// The operations that follow `create`, in the same change.
    pub(super) after_create: fn(&Step<'_>) -> Vec<Request>,
    pub(super) before_delete: fn(&Step<'_>) -> Vec<Request>,
    pub(super) lifecycle: &'static dyn Lifecycle,
}

/// How a type is updated in place.
pub(super) enum Update {
    /// The type's [`Lifecycle`] does it, or every change replaces the resource.
    Other,
    /// The document is built again and [merged](super::merge). The caller needs the rights of these operations too; those for tags only if
    /// tags change.
    Merge(&'static str),
    /// An operation gets all members, with blank values for missing properties.
    Call(&'static str),
    /// Like `Call`, but only with the members that have changed.
    Changes(&'static str),
    /// An operation gets a patch for each of these members that has changed.
    Patch(&'static str, &'static str),
}

/// The default values of a row.
pub(super) const ROW: Row = Row {
    name: "",
    kind: None,
    shape: Shape::Json,
    required: "",
    replaced_by: "",
    generated_name: None,
    labels: "",
    create: "",
    update: Update::Other,
    applied_on_change: &[],
    delete: "",
    read: "",
    reference: "{generated}",
    attributes: &[],
    check: |_| Vec::new(),
    warnings: |_| Vec::new(),
    prepare: |_| {},
    after_create: |_| Vec::new(),
    before_delete: |_| Vec::new(),
    lifecycle: &Standard,
};

/// The steps of a type. Those that the table cannot describe override some.
#[tonic::async_trait]
pub(super) trait Lifecycle: Send + Sync {
    async fn create(&self, step: &Step<'_>) -> Result<Physical> {
        step.create(step.creation(), json!({})).await
    }

    async fn complete(&self, _: &Step<'_>, _: &mut Physical) -> Result<()> {
        Ok(())
    }

    async fn update(&self, step: &Step<'_>, physical: &mut Physical) -> Result<()> {
        let request = match step.row.update {
            Update::Other => return Ok(()),
            Update::Merge(_) => return step.merge(physical).await,
            Update::Call(operation) => step.request_with_blanks(operation),
            Update::Changes(operation) => step.bare_request(operation).members(&step.changed_members()),
            Update::Patch(operation, members) => {
                let previous = step.previous().map(|previous| previous.members).unwrap_or_default();
                let changed = members.split(' ').filter(|member| previous[member] != step.members[member]);
                step.request(operation).patches(changed.map(|member| (format!("/{member}"), &step.members[member])))
            }
        };
        step.call(request).await.map(drop)
    }

    async fn delete(&self, step: &Step<'_>, _: &Physical) -> Result<()> {
        let last = (!step.row.delete.is_empty()).then(|| step.request(step.row.delete));
        for request in (step.row.before_delete)(step).into_iter().chain(last) {
            unless_missing(step.call(request).await)?;
        }
        Ok(())
    }
}

pub(super) struct Standard;

impl Lifecycle for Standard {}

impl Row {
    /// Returns the signing name of the service.
    pub(super) fn service(&self) -> String {
        match self.name.split("::").next().unwrap_or_default() {
            "ApiGatewayV2" => "apigateway".to_owned(),
            "CertificateManager" => "acm".to_owned(),
            "CloudWatch" => "monitoring".to_owned(),
            other => other.to_ascii_lowercase(),
        }
    }

    pub(super) fn case(&self) -> Case {
        if matches!(self.service().as_str(), "apigateway" | "logs") { Case::Camel } else { Case::Pascal }
    }
}

#[tonic::async_trait]
impl ResourceType for Row {
    fn check(&self, properties: &Properties) -> Problems {
        let missing = self.required.split_whitespace().filter(|name| !properties.contains_key(*name));
        let mut problems: Problems =
            missing.map(|name| (name.to_owned(), "this property is required".into())).collect();
        let properties = json!(properties);
        self.shape.convert(&properties, self.case(), "", &mut problems);
        problems.extend((self.check)(&properties));
        problems
    }

    fn warning(&self, properties: &Properties) -> Option<String> {
        let warnings = (self.warnings)(&json!(properties));
        (!warnings.is_empty()).then(|| format!("Warning: {}.", warnings.join(". Warning: ")))
    }

    fn has_attribute(&self, name: &str) -> bool {
        self.attributes.iter().any(|(known, _)| sluice_model::wildcard::matches(known, name))
    }

    fn is_replaced_by(&self, property: &str) -> bool {
        self.replaced_by.split(' ').any(|name| name == property || name == "*")
    }

    fn is_equivalent(&self, property: &str, old: &Properties, new: &Properties) -> bool {
        equivalence::is_equivalent(property, old, new)
    }

    fn name_property(&self) -> Option<&'static str> {
        // API Gateway's names are unique only within their API, if at all.
        self.generated_name.filter(|_| self.service() != "apigateway").map(|(property, _)| property)
    }

    fn table(&self) -> Option<Table> {
        match self.name {
            // The row of a deleted layer remains, with its last version number.
            "Lambda::Layer" => None,
            "S3::Bucket" => Some(Table::StagingBucket),
            "SSM::Parameter" => Some(Table::StagingParameter),
            _ => Some(KindLayout::from_kind(self.kind?)?.table),
        }
    }

    async fn create(&self, context: &Context, properties: &Properties) -> Result<Physical> {
        self.lifecycle.create(&Step::new(self, context, json!(properties), &Physical::default())).await
    }

    async fn complete(&self, context: &Context, physical: &mut Physical, properties: &Properties) -> Result<()> {
        let step = Step::new(self, context, json!(properties), physical);
        self.lifecycle.complete(&step, physical).await?;
        step.read_attributes(physical).await
    }

    async fn update(
        &self,
        context: &Context,
        physical: &mut Physical,
        old: &Properties,
        new: &Properties,
    ) -> Result<()> {
        let step = Step { old: Some(json!(old)), ..Step::new(self, context, json!(new), physical) };
        let former_endpoint = endpoint::current(physical);
        self.lifecycle.update(&step, physical).await?;
        step.read_attributes(physical).await?;
        if let Some(former) = former_endpoint {
            endpoint::track(context, physical, former);
        }
        Ok(())
    }

    async fn delete(&self, context: &Context, physical: &Physical, properties: &Properties) -> Result<()> {
        self.lifecycle.delete(&Step::new(self, context, json!(properties), physical), physical).await
    }
}
