//! CloudFormation functions, YAML tags and AWS variables.

use serde_json::{Value, json};
use sluice_model::{AwsAccount, Diagnostic};
use sluice_openapi::{
    Options, read_with_parameters,
    source::{Parameters, Resolver, documents},
};
use sluice_proto::model::Account;

fn parameters(values: &[(&str, &str)]) -> Parameters {
    let account =
        Account { account_id: Some("123456789012".into()), region: Some("eu-west-1".into()), ..Account::default() };
    let values = values.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    Parameters::new(values, AwsAccount::from_document(&account))
}

fn resolve_with(yaml: &str, parameters: &Parameters) -> (Option<Value>, Vec<Diagnostic>) {
    let mut resolver = Resolver::new(parameters);
    let value = resolver.resolve(documents(yaml).unwrap().remove(0), "");
    (value, resolver.finish().into_vec())
}

/// Parses `yaml` and evaluates its CloudFormation functions with fixed test parameters.
fn resolve(yaml: &str) -> Result<Value, Vec<Diagnostic>> {
    let values = [("Stage", "prod"), ("Fn.Arn", "arn:fn"), ("Max", "10"), ("Csv", "a, b"), ("List", r#"["a","b"]"#)];
    let (value, diagnostics) = resolve_with(yaml, &parameters(&values));
    value.ok_or_else(|| diagnostics.into_iter().filter(Diagnostic::is_error).collect())
}

#[test]
fn functions_are_evaluated_in_long_and_short_form() {
    for (yaml, expected) in [
        ("!Ref Stage", json!("prod")),
        ("{Ref: Stage}", json!("prod")),
        ("!Ref Max", json!("10")),
        ("!Ref List", json!(["a", "b"])),
        ("!GetAtt Fn.Arn", json!("arn:fn")),
        ("!GetAtt [Fn, Arn]", json!("arn:fn")),
        ("{'Fn::GetAtt': [Fn, !Join ['', [A, rn]]]}", json!("arn:fn")),
        ("{Ref: !Join ['', [Sta, ge]]}", json!("prod")),
        ("!Sub '${Stage}/${Fn.Arn}/${ Stage }'", json!("prod/arn:fn/prod")),
        ("{'Fn::Sub': ['${Stage}-${B}', {Stage: local, B: {Ref: Stage}}]}", json!("local-prod")),
        ("!Sub ['${A}', {A: !Sub '${!Stage}'}]", json!("${Stage}")),
        ("!Join ['/', [a, 1.10, !Ref Stage, {'Fn::Sub': '${Max}'}]]", json!("a/1.10/prod/10")),
        ("!Join ['+', !Ref Csv]", json!("a+b")),
        ("!Join ['+', !Ref List]", json!("a+b")),
        ("!Join ['+', [a, !Ref 'AWS::NoValue', b]]", json!("a+b")),
        ("{a: !Ref 'AWS::NoValue', b: [{Ref: 'AWS::NoValue'}]}", json!({"b": []})),
        ("[&a !Ref Stage, *a]", json!(["prod", "prod"])),
        ("schema: {maxLength: !Ref Max, title: !Ref Max}", json!({"schema": {"maxLength": 10, "title": "10"}})),
        ("variables: {basePath: {default: {Ref: Stage}}}", json!({"variables": {"basePath": {"default": "prod"}}})),
        ("variables: {tags: {Ref: Stage}}", json!({"variables": {"tags": "prod"}})),
        (
            "schema: {enum: [{Ref: Stage}], default: {Ref: Stage}}",
            json!({"schema": {"enum": ["prod"], "default": "prod"}}),
        ),
    ] {
        assert_eq!(resolve(yaml), Ok(expected), "{yaml}");
    }
}

#[test]
fn runtime_expressions_and_escapes_survive_sub() {
    for text in
        ["${stageVariables.host}", "${context.requestId} ${input.path('$.a')} $!{a}", "${aws:username}", "${} ${a"]
    {
        assert_eq!(resolve(&format!("!Sub {text:?}")), Ok(json!(text)));
    }
    assert_eq!(resolve("!Sub '${!item} ${!AWS::Region}'"), Ok(json!("${item} ${AWS::Region}")));
    assert_eq!(resolve(r#"!Sub '${util.urlEncode("${Stage}")}'"#), Ok(json!(r#"${util.urlEncode("prod")}"#)));
    assert_eq!(resolve("'${Stage} ${!Stage}'"), Ok(json!("${Stage} ${!Stage}")));
}

#[test]
fn a_name_or_example_called_ref_is_not_a_function() {
    for yaml in [
        "schema: {properties: {Ref: {type: string}}}",
        "schema: {properties: {Ref: true}}",
        "schema: {properties: {'Fn::Sub': {type: string}}}",
        "schemas: {Ref: {$ref: '#/components/schemas/A'}}",
        "schema: {example: {Ref: A-17}, default: {Ref: A-17}}",
        "examples: {one: {value: [{Ref: A-17}]}}",
        "discriminator: {mapping: {Ref: '#/components/schemas/Ref'}}",
        "security: [{Ref: []}]",
        "variables: {Ref: Stage}",
        "{Ref: Stage, Other: 1}",
    ] {
        assert_eq!(resolve(yaml), Ok(serde_saphyr::from_str(yaml).unwrap()), "{yaml}");
    }
}

#[test]
fn pseudo_parameters_default_to_the_cluster_and_can_be_overridden() {
    let yaml = "['${AWS::Partition}:${AWS::Region}:${AWS::AccountId}', !Sub '${AWS::URLSuffix}', !Ref 'AWS::Region']";
    let expected = json!(["aws:eu-west-1:123456789012", "amazonaws.com", "eu-west-1"]);
    assert_eq!(resolve_with(yaml, &parameters(&[])), (Some(expected), Vec::new()));
    let expected = json!(["aws-eusc:eusc-de-east-1:123456789012", "amazonaws.eu", "eusc-de-east-1"]);
    assert_eq!(resolve_with(yaml, &parameters(&[("AWS::Region", "eusc-de-east-1")])), (Some(expected), Vec::new()));
    let china = parameters(&[("AWS::Region", "cn-north-1")]);
    let expected = json!(["aws-cn:cn-north-1:123456789012", "amazonaws.com.cn", "cn-north-1"]);
    assert_eq!(resolve_with(yaml, &china), (Some(expected), Vec::new()));
    assert_eq!(resolve_with("${AWS::Partition}: 1", &china), (Some(json!({"aws-cn": 1})), Vec::new()));
}

#[test]
fn text_that_stays_unresolved_and_unused_parameters_are_warnings() {
    let yaml = "['${AWS::StackName}', '{{resolve:ssm:key}}']";
    let (value, warnings) = resolve_with(yaml, &parameters(&[("AWS::region", "x")]));
    assert_eq!(value, Some(json!(["${AWS::StackName}", "{{resolve:ssm:key}}"])));
    let codes: Vec<_> = warnings.iter().map(|warning| &*warning.code).collect();
    assert_eq!(codes, ["variable-unresolved", "parameter-unused"]);
}

#[test]
fn all_missing_names_are_listed_in_one_error() {
    let yaml =
        "a: !Ref A\nb: [!Sub ['${B.Arn}${AWS::StackName}', {X: !Ref A}]]\nc: {'Fn::Join': ['', [!GetAtt [C, Id]]]}";
    let errors = resolve(yaml).unwrap_err();
    let [error] = errors.as_slice() else { panic!("{errors:?}") };
    assert_eq!(
        error.message,
        "missing CloudFormation parameters: `A` (!Ref at a), `AWS::StackName` (!Sub at b[0]), `B.Arn` (!Sub at b[0]), \
         `C.Id` (!GetAtt at c[1][0])"
    );
    assert!(error.hint.contains("--parameter A=VALUE"), "{}", error.hint);
}

#[test]
fn a_tag_without_an_argument_is_not_quoted_because_it_may_be_a_password() {
    let errors = resolve("x-field:\n- !Empty\n").unwrap_err();
    let [error] = errors.as_slice() else { panic!("{errors:?}") };
    assert_eq!((&*error.code, error.at.as_str()), ("intrinsic-unsupported", "x-field[0]"));
    assert!(!error.message.contains("Empty"), "{}", error.message);
}

#[test]
fn other_tags_and_functions_are_errors_with_name_and_path() {
    for (value, code, name) in [
        ("!If [A, b, c]", "intrinsic-unsupported", "!If"),
        ("!ImportValue A", "intrinsic-unsupported", "!ImportValue"),
        ("!include other.yaml", "intrinsic-unsupported", "!include"),
        ("!Custom {a: 1}", "intrinsic-unsupported", "!Custom"),
        ("!!set {a}", "intrinsic-unsupported", "!!set"),
        ("{'Fn::FindInMap': [a, b, c]}", "intrinsic-unsupported", "Fn::FindInMap"),
        ("{other: 1, 'Fn::Transform': {Name: x}}", "intrinsic-unsupported", "Fn::Transform"),
        ("{other: 1, 'Fn::Sub': x}", "intrinsic-invalid", "Fn::Sub"),
        ("!Ref [a]", "intrinsic-invalid", "!Ref"),
        ("!Ref", "intrinsic-invalid", "!Ref"),
        ("!GetAtt Fn", "intrinsic-invalid", "!GetAtt"),
        ("!Join [a]", "intrinsic-invalid", "!Join"),
        ("!Sub [a, {b: [c]}]", "intrinsic-invalid", "!Sub"),
    ] {
        let errors = resolve(&format!("x-field:\n- {value}\n")).unwrap_err();
        let [error] = errors.as_slice() else { panic!("{value}: {errors:?}") };
        assert_eq!((&*error.code, error.at.as_str()), (code, "x-field[0]"), "{value}");
        assert!(error.message.contains(&format!("`{name}`")), "{value}: {}", error.message);
    }
    for yaml in ["!Ref A: 1", "<<: !Ref A"] {
        assert!(documents(yaml).unwrap_err().message.contains("`!Ref`"), "{yaml}");
    }
}

#[test]
fn exponential_substitution_is_rejected() {
    let yaml = (0..12).fold("x".to_owned(), |inner, _| format!("!Sub ['{}', {{a: {inner}}}]", "${a}".repeat(16)));
    assert_eq!(resolve(&yaml).unwrap_err()[0].code, "file-too-large");
}

#[test]
fn an_import_resolves_uris_and_policies_or_fails_with_one_error() {
    let file = r#"{"openapi": "3.0.1", "info": {"title": "shop"},
      "x-amazon-apigateway-policy": {"Statement": [{"Effect": "Deny", "Principal": "*", "Action": "execute-api:Invoke",
        "Resource": "execute-api:/*", "Condition": {"NotIpAddress": {"aws:SourceIp": {"Ref": "Office"}}}}]},
      "paths": {"/orders": {"post": {"x-amazon-apigateway-integration": {"type": "aws_proxy", "httpMethod": "POST",
        "uri": {"Fn::Sub": "arn:aws:apigateway:${AWS::Region}:lambda:path/2015-03-31/functions/${Orders.Arn}/invocations"}}}}}}"#;
    let import = |values| read_with_parameters(file.as_bytes(), "api.json", &Options::default(), &parameters(values));
    assert_eq!(import(&[]).unwrap_err().iter().map(|error| &*error.code).collect::<Vec<_>>(), ["parameter-missing"]);
    let arn = "arn:aws:lambda:eu-west-1:123456789012:function:orders";
    let values = [("Office", "10.0.0.0/8"), ("Orders.Arn", arn)];
    let api = import(&values).unwrap();
    assert!(api.rest_api.policy.unwrap().contains(r#"{"aws:SourceIp":"10.0.0.0/8"}"#));
    let uri = format!("arn:aws:apigateway:eu-west-1:lambda:path/2015-03-31/functions/{arn}/invocations");
    assert_eq!(api.methods[0].method_integration.as_ref().unwrap().uri, Some(uri));
}

#[test]
fn an_unclosed_variable_in_sub_is_a_warning() {
    for (yaml, expected) in [("!Sub 'a${X'", vec!["variable-unresolved"]), ("!Sub 'a${!X'", vec![])] {
        let (value, warnings) = resolve_with(yaml, &parameters(&[]));
        assert_eq!(value, Some(json!("a${X")));
        assert_eq!(warnings.iter().map(|warning| &*warning.code).collect::<Vec<_>>(), expected, "{yaml}");
    }
}
