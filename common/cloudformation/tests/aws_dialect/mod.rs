//! CloudFormation's rules for syntax and patterns, its language extensions, and validation.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use sluice_cloudformation::*;
use sluice_model::{AwsAccount, Diagnostics};

use super::{HEAD, ONE_RESOURCE, only_error, with_property};

fn read(text: &str) -> Value {
    Dialect::Aws.parse(text.as_bytes()).expect(text)
}

fn first(errors: Diagnostics) -> String {
    errors.into_vec()[0].to_string()
}

#[test]
fn only_the_aws_dialect_has_the_booleans_of_yaml_1_1() {
    let text = "on: [yes, Yes, YES, on, No, OFF, 'yes', Y, n, yEs, !Ref on]";
    let reference = json!({"Ref": "on"});
    assert_eq!(read(text), json!({"on": [true, true, true, true, false, false, "yes", "Y", "n", "yEs", reference]}));
    assert_eq!(parse(b"[yes, OFF]"), Ok(json!(["yes", "OFF"])));
}

#[test]
fn only_the_aws_dialect_has_the_lenient_syntax() {
    for (text, expected) in [
        ("a: 1\nb: 2\na: {c: 3, c: 4}", json!({"a": {"c": 4}, "b": 2})),
        (r#"{"a": 1, "a": 2}"#, json!({"a": 2})),
        (
            "a:\n  b: !Sub '{\n  \"é\": ''x''\n\n# y\n}'\n  c: 1",
            json!({"a": {"b": {"Fn::Sub": "{ \"é\": 'x'\n# y }"}, "c": 1}}),
        ),
        ("a:\r\n  - \"x \\\" \r\n\ty\r\nz\"\r\n  - 'v\r\nw'", json!({"a": ["x \" y z", "v w"]})),
        ("a: \"x\"#one\nb: [-, y]#two", json!({"a": "x", "b": ["-", "y"]})),
        ("a: {b:[c]}", json!({"a": {"b": ["c"]}})),
        ("a:\n  b: !Sub\n  |\n   x\n", json!({"a": {"b": {"Fn::Sub": "x\n"}}})),
        ("a: !!bool yes", json!({"a": true})),
    ] {
        assert_eq!(read(text), expected, "{text}");
        assert!(parse(text.as_bytes()).is_err(), "{text}");
    }
    for (text, line) in [("a: 'x\nb: 1", "line 2"), ("a: 'x\ny'\nb: [", "line 3")] {
        let error = first(Dialect::Aws.parse(text.as_bytes()).unwrap_err());
        assert!(error.contains(line), "{error}");
    }
}

#[test]
fn allowed_patterns_are_those_of_java() {
    for (pattern, valid, invalid) in [
        (r"[\w-.]+", "shop-1.eu", "a b"),
        (r"\p{Alnum}+", "shop1", "é"),
        (r"\p{Print}+", "a b", "a\tb"),
        (r"\p{Punct}+", "+$", "a"),
        (r"\Qa.b\E", "a.b", "axb"),
        (r"\w+\d", "a1", "é1"),
    ] {
        let declared =
            parameters(&json!({"Parameters": {"P": {"Type": "String", "AllowedPattern": pattern}}})).unwrap();
        let check = |value: &str| Dialect::Aws.parameter_values(&declared, &[("P".into(), value.into())].into());
        assert!(check(valid).is_ok() && first(check(invalid).unwrap_err()).contains("must match"), "{pattern}");
    }
}

fn extended(text: &str) -> Result<Value, Diagnostics> {
    let mut document = read(text);
    let declared = parameters(&document)?;
    let values = Dialect::Aws.parameter_values(&declared, &BTreeMap::new())?;
    let inputs = Inputs::new(&declared, &values, &AwsAccount::default(), "a${b}", "id");
    apply_language_extensions(&mut document, &inputs, &[("Hidden".into(), "Alias".into())].into())?;
    Ok(document)
}

#[test]
fn language_extensions_replace_the_functions_whose_value_is_known() {
    for (expression, expected) in [
        (
            "[!Ref Stage, !Ref 'AWS::Region', !Ref Queue, !Ref Generated]",
            "[prod, us-east-1, !Ref Queue, !Ref Generated]",
        ),
        (
            "{a: !If [IsProd, {b: !GetAtt Queue.Arn}, c], d: !If [IsTest, e, !Ref 'AWS::NoValue']}",
            "{a: {b: !GetAtt Queue.Arn}}",
        ),
        (
            "[!Sub '${Stage}${!x}', !Join [-, !Ref Names], !FindInMap [Sizes, !Ref Stage, Memory]]",
            "['prod${x}', a-b, 512]",
        ),
        ("[{'Fn::Length': !Ref Names}, !Length [!Ref Queue], !Select [1, [a, !Ref Queue]]]", "[2, 1, !Ref Queue]"),
        ("!FindInMap [Sizes, prod, Memory, {DefaultValue: !Ref Queue}]", "512"),
        ("!Join ['', [!Ref Stage, !Ref Queue]]", "!Join ['', [prod, !Ref Queue]]"),
        ("!Sub '${Stage}${!Stage}${Generated.Arn}'", "!Sub 'prod${!Stage}${Generated.Arn}'"),
        ("!Sub ['${Stage}${Queue}', {Stage: !Ref 'AWS::Region'}]", "!Sub ['${Stage}${Queue}', {Stage: us-east-1}]"),
        ("!Sub '${AWS::StackName}${Queue}'", "!Sub ['${AWS::StackName}${Queue}', {'AWS::StackName': 'a${b}'}]"),
        ("{'Fn::ImportValue': !Sub '${Stage}-url'}", "!ImportValue prod-url"),
        (
            "[{'Fn::Base64': !Ref Hidden}, !Sub '${Stage}${Hidden}']",
            "[{'Fn::Base64': !Ref Alias}, !Sub 'prod${Alias}']",
        ),
    ] {
        let text = with_property(expression);
        assert_eq!(extended(&text), Ok(read(&text)), "a template without the transform is unchanged");
        let document = extended(&format!("{text}Transform: AWS::LanguageExtensions"));
        assert_eq!(document, Ok(read(&with_property(expected))), "{expression}");
    }
}

#[test]
fn language_extensions_report_errors_only_in_active_resources() {
    let text = |condition: &str| {
        format!(
            "{HEAD}  R: {{Type: T, Condition: {condition}, Properties: {{P: !FindInMap [Sizes, test, Memory]}}}}
Globals: {{Function: {{Name: !Ref Stage}}}}
Transform: [AWS::LanguageExtensions, Other]"
        )
    };
    assert!(first(extended(&text("IsProd")).unwrap_err()).contains("Resources.R.Properties.P"));
    let document = extended(&text("IsTest")).unwrap();
    assert_eq!((&document["Transform"], &document["Globals"]["Function"]["Name"]), (&json!(["Other"]), &json!("prod")));
}

#[test]
fn a_stack_output_needs_constant_names_and_no_role() {
    for (argument, message) in [
        ("{StackName: a, OutputName: b, RoleArn: c}", "without `RoleArn`"),
        ("{StackName: a}", "`OutputName`"),
        ("{StackName: a, OutputName: b, Other: c}", "`OutputName`"),
        ("{StackName: !Ref Queue, OutputName: b}", "independent of resources"),
    ] {
        let error = only_error(&with_property(&format!("!GetStackOutput {argument}")));
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn validation_rejects_bad_structure_and_references() {
    let with_resource = |section: &str| format!("{ONE_RESOURCE}{section}");
    for (text, expected) in [
        ("Resources: {A: {Type: T, UserName: ann}}".into(), "Resources.A.UserName"),
        ("Resources: {A: {Properties: {}}}".into(), "`Type` is required"),
        ("Resources: {A: {Type: T, Size: 1}}\nTransform: AWS::Serverless-2016-10-31".into(), "Resources.A.Size"),
        ("Resources: {A: {Type: T, DependsOn: [B]}}".into(), "no resource `B`"),
        ("Resources: {A: {Type: T, Condition: C}}".into(), "no condition `C`"),
        ("Resources: {A: {Type: T, DependsOn: B}, B: {Type: T, Properties: {P: !Ref A}}}".into(), "resources: [A, B]"),
        (with_resource("Output: {}"), "Output"),
        (with_resource("Outputs: {O: {Value: !GetAtt B.Arn}}"), "no resource `B`"),
        (with_resource("Conditions: {C: !Not [!Condition C]}"), "Circular"),
        (with_resource("Conditions: {C: !Equals [!Ref A, a]}"), "cannot refer to the resource `A`"),
        (with_property("!If [IsProd, a, !Ref Missing]"), "no parameter or resource `Missing`"),
        (with_property("!Sub ['${X}${Missing}', {X: !Ref Stage}]"), "no parameter or resource `Missing`"),
        (with_property("!If [Missing, a, b]"), "no condition `Missing`"),
        (with_property("!FindInMap [Missing, a, b]"), "no mapping `Missing`"),
        (with_property("!Join [a]"), "length 2"),
        (with_property("!GetAtt Queue"), "Resource.Attribute"),
        (with_property("!Unknown a"), "not supported"),
    ] {
        let error = first(validate(&read(&text)).expect_err(&text));
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn validation_accepts_what_values_includes_and_transforms_complete() {
    for text in [
        with_property(
            "[!Sub '${AWS::Region}${Queue.Arn}${!a}${stageVariables.b}', {Ref: {type: string}}, !Ref Absent]",
        ),
        with_property("{'Fn::ForEach::L': [N, !Ref Names, {'${N}': !Ref N}]}"),
        with_property("!If [IsProd, a, !Ref R]"),
        "Parameters: {P: {Type: String}}\nResources: {A: {Type: T, UpdatePolicy: {}, Properties: {P: !Ref P}}}".into(),
        "Resources: {'Fn::ForEach::L': [N, [a], {'R${N}': {Type: T}}]}\nOutputs: {O: {Value: !Ref Ra}}".into(),
        "Transform: AWS::Serverless-2016-10-31
Globals: {}
Resources: {F: {Type: 'AWS::Serverless::Function', Connectors: {}}}
Outputs: {O: {Value: !Ref FRole}}"
            .into(),
    ] {
        assert_eq!(validate(&read(&text)), Ok(()), "{text}");
    }
}
