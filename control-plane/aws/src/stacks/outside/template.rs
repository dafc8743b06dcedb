//! The template of an outside stack.

use serde_json::{Value, json};
use sluice_admin::OutsideClient;
use sluice_cloudformation::{TEMPLATE_BYTES_MAX, contains_unknown};
use sluice_model::dynamic_reference::START;
use tonic::Status;

use super::OutsideType;
use crate::stacks::{
    context::Context,
    plan,
    resource_type::{Properties, StepError},
};

/// CloudFormation's limit for `TemplateBody`. `TemplateURL` would need a bucket in the outside account.
const BODY_BYTES_MAX: usize = 51_200;

impl OutsideType {
    /// Returns the template for the result of [`Self::authorize`].
    pub(super) async fn template(&self, context: &Context, properties: Properties) -> Result<Value, StepError> {
        let (client, _wait) = (context.outside()?, context.wait_outside());
        let template = self.render(&client, properties).await?;
        if template.to_string().contains(START) {
            return Err(StepError::new(
                "A definition file cannot contain a dynamic reference; use DefinitionSubstitutions",
            ));
        }
        Ok(template)
    }

    /// Returns the problem of a resource that is too large for its outside stack. A definition that cannot be read yet is not checked.
    pub(in crate::stacks) async fn size_problem(
        &self,
        client: &OutsideClient,
        properties: Properties,
    ) -> Option<String> {
        if properties.get("DefinitionS3Location").is_some_and(contains_unknown) {
            return None;
        }
        let bytes = self.render(client, properties).await.ok()?.to_string().len();
        (bytes > BODY_BYTES_MAX).then(|| {
            format!(
                "the template of this outside resource has {bytes} bytes, but CloudFormation accepts {BODY_BYTES_MAX}; create the \
                 resource separately, and map it in {}",
                super::MAPPING_PATH
            )
        })
    }

    async fn render(&self, client: &OutsideClient, mut properties: Properties) -> Result<Value, StepError> {
        // The outside service cannot read staged objects.
        if let Some(location) = properties.shift_remove("DefinitionS3Location") {
            let [bucket, key] = ["Bucket", "Key"].map(|name| location[name].as_str().unwrap_or_default());
            let bytes = client.get_object(bucket, key, location["Version"].as_str(), TEMPLATE_BYTES_MAX).await;
            let bytes = bytes.map_err(Status::from)?;
            properties.insert("DefinitionString".to_owned(), plan::parse(bytes).await?.to_string().into());
        } else if let Some(definition) = properties.shift_remove("Definition") {
            properties.insert("DefinitionString".to_owned(), definition.to_string().into());
        }
        let has_stream = properties.contains_key("StreamSpecification");
        let mut outputs = json!({"PhysicalId": {"Value": {"Ref": "Resource"}}});
        for name in self.attributes.iter().filter(|name| has_stream || **name != "StreamArn") {
            outputs[name] = json!({"Value": {"Fn::GetAtt": ["Resource", name]}});
        }
        Ok(json!({"Resources": {"Resource": {"Type": self.name, "Properties": properties}}, "Outputs": outputs}))
    }
}

/// Returns the template of a stack whose deletion leaves the resource in place. Nothing reads its outputs any more.
pub(super) fn retaining(mut template: Value) -> Value {
    template["Resources"]["Resource"]["DeletionPolicy"] = "Retain".into();
    json!({"Resources": template["Resources"]})
}
