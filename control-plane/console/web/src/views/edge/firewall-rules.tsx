// The rules of web ACLs and rule groups. Their fields have AWS's names.
import type { JsonObject, JsonValue } from "@bufbuild/protobuf";
import { Items, OneOf, Optional, type Alternative } from "../../forms/composites";
import { Lines, Numeric, Select, Text } from "../../forms/controls";
import { useDraft, type FieldProps } from "../../forms/form";
import { Reference, byName } from "../../forms/references";
import { getAt } from "../../lib/json";

const TRANSFORMATIONS = ["NONE", "LOWERCASE", "URL_DECODE", "HTML_ENTITY_DECODE", "COMPRESS_WHITE_SPACE", "CMD_LINE", "BASE64_DECODE", "NORMALIZE_PATH"];
const MANAGED_GROUPS = ["AWSManagedRulesCommonRuleSet", "AWSManagedRulesKnownBadInputsRuleSet", "AWSManagedRulesSQLiRuleSet", "AWSManagedRulesBotControlRuleSet"];
const INSPECTION: JsonObject = { FieldToMatch: { UriPath: {} }, TextTransformations: [{ Priority: 0, Type: "NONE" }] };
const RATE_LIMIT: JsonObject = { Limit: 1000, AggregateKeyType: "IP" };
const ALL_VALUES: JsonObject = { MatchPattern: { All: {} }, MatchScope: "VALUE", OversizeHandling: "CONTINUE" };

const nextPriority = (items: JsonValue[]) => Math.max(-1, ...items.map((item) => Number(getAt(item, ["Priority"]) ?? 0))) + 1;
const named = (label: string) => () => <Text path="Name" label={label} required />;
const oversize = () => <Select path="OversizeHandling" label="If it is too large to inspect" fallback="CONTINUE" options={[["CONTINUE", "Inspect its start"], ["MATCH", "Match"], ["NO_MATCH", "Do not match"]]} />;

const REQUEST_PARTS: Alternative[] = [
  ["UriPath", "Path"],
  ["Method", "HTTP method"],
  ["QueryString", "Query string"],
  ["SingleQueryArgument", "One query parameter", named("Parameter")],
  ["AllQueryArguments", "All query parameters"],
  ["SingleHeader", "One header", named("Header")],
  ["Headers", "Headers", oversize, ALL_VALUES],
  ["Cookies", "Cookies", oversize, ALL_VALUES],
  ["Body", "Body", oversize],
  ["JsonBody", "JSON body", oversize, ALL_VALUES],
];

function Inspection() {
  return (
    <>
      <OneOf path="FieldToMatch" label="Part of the request" alternatives={REQUEST_PARTS} />
      <Items path="TextTransformations" label="Text transformations" item="transformation" initial={(items) => ({ Priority: nextPriority(items), Type: "LOWERCASE" })}>
        <Text path="Type" label="Transformation" suggestions={TRANSFORMATIONS} required />
        <Numeric path="Priority" label="Order" />
      </Items>
    </>
  );
}

const scopeDown = () => <Optional path="ScopeDownStatement" label="Only for some requests"><Statement path={[]} label="Scope" /></Optional>;
const operands = () => <Items path="Statements" label="Conditions" item="condition"><Statement path={[]} label="Condition" /></Items>;
const overrides = () => (
  <Items path="RuleActionOverrides" label="Overrides" item="override" initial={() => ({ ActionToUse: { Count: {} } })}>
    <Text path="Name" label="Rule in the group" required />
    <OneOf path="ActionToUse" label="Action" alternatives={ACTIONS} />
  </Items>
);

const STATEMENTS: Alternative[] = [
  ["RateBasedStatement", "Rate limit", () => (
    <>
      <Numeric path="Limit" label="Requests per window" required />
      <Select path="EvaluationWindowSec" label="Window" fallback="300" options={[["60", "1 minute"], ["120", "2 minutes"], ["300", "5 minutes"], ["600", "10 minutes"]]} />
      <Select path="AggregateKeyType" label="Counted by" options={[["IP", "Client address"], ["CONSTANT", "All requests together"]]} hint="Set custom keys and forwarded addresses in JSON." />
      {scopeDown()}
    </>
  ), RATE_LIMIT],
  ["IPSetReferenceStatement", "Address is in an IP set", () => <Reference kind="ipSet" path="ARN" label="IP set" option={byName} required />],
  ["GeoMatchStatement", "Country", () => <Lines path="CountryCodes" label="Country codes" placeholder="DE" required />],
  ["AsnMatchStatement", "Autonomous system", () => <Lines path="AsnList" label="AS numbers" required />],
  ["ByteMatchStatement", "Text match", () => (
    <>
      <Select path="PositionalConstraint" label="Match" options={[["EXACTLY", "Equals"], ["STARTS_WITH", "Starts with"], ["ENDS_WITH", "Ends with"], ["CONTAINS", "Contains"], ["CONTAINS_WORD", "Contains the word"]]} />
      <Text path="SearchString" label="Text" />
      <Inspection />
    </>
  ), { ...INSPECTION, PositionalConstraint: "CONTAINS" }],
  ["RegexMatchStatement", "Regular expression", () => <><Text path="RegexString" label="Regular expression" required /><Inspection /></>, INSPECTION],
  ["RegexPatternSetReferenceStatement", "Regex pattern set", () => <><Reference kind="regexPatternSet" path="ARN" label="Pattern set" option={byName} required /><Inspection /></>, INSPECTION],
  ["SizeConstraintStatement", "Size", () => (
    <>
      <Select path="ComparisonOperator" label="Comparison" options={[["GT", ">"], ["GE", "≥"], ["LT", "<"], ["LE", "≤"], ["EQ", "="], ["NE", "≠"]]} />
      <Numeric path="Size" label="Bytes" required />
      <Inspection />
    </>
  ), { ...INSPECTION, ComparisonOperator: "GT" }],
  ["SqliMatchStatement", "SQL injection", () => <><Select path="SensitivityLevel" label="Sensitivity" options={["LOW", "HIGH"]} fallback="LOW" /><Inspection /></>, INSPECTION],
  ["XssMatchStatement", "Cross-site scripting", () => <Inspection />, INSPECTION],
  ["LabelMatchStatement", "Label", () => <><Select path="Scope" label="Match" options={["LABEL", "NAMESPACE"]} /><Text path="Key" label="Label or namespace" required /></>, { Scope: "LABEL" }],
  ["ManagedRuleGroupStatement", "Built-in rule group", () => <><Select path="Name" label="Rule group" options={MANAGED_GROUPS} required />{overrides()}{scopeDown()}</>, { VendorName: "AWS" }],
  ["RuleGroupReferenceStatement", "Own rule group", () => <><Reference kind="ruleGroup" path="ARN" label="Rule group" option={byName} required />{overrides()}</>],
  ["AndStatement", "All of…", operands, { Statements: [{}, {}] }],
  ["OrStatement", "Any of…", operands, { Statements: [{}, {}] }],
  ["NotStatement", "Not…", () => <Statement path="Statement" label="Negated condition" />],
];

export const ACTIONS: Alternative[] = [
  ["Allow", "Allow"],
  ["Block", "Block", () => <Numeric path="CustomResponse.ResponseCode" label="Status" placeholder="403" />],
  ["Count", "Count"],
];

function Statement(field: FieldProps & { onChange?: (member: string) => void }) {
  return <OneOf {...field} alternatives={STATEMENTS} />;
}

function Rule() {
  const { get, set } = useDraft();
  // A rule that refers to a group has an override instead of an action.
  const onStatement = (member: string) => {
    const isGroup = member.includes("RuleGroup");
    set("OverrideAction", isGroup ? (get("OverrideAction") ?? { None: {} }) : undefined);
    set("Action", isGroup ? undefined : (get("Action") ?? { Block: {} }));
  };
  return (
    <>
      <Text path="Name" label="Rule name" required />
      <Numeric path="Priority" label="Priority" required />
      {get("OverrideAction") ? (
        <OneOf path="OverrideAction" label="Action" alternatives={[["None", "Those of the group's rules"], ["Count", "Only count"]]} />
      ) : (
        <OneOf path="Action" label="Action" alternatives={ACTIONS} />
      )}
      <Statement path="Statement" label="Condition" onChange={onStatement} />
      <Lines path="RuleLabels" member="Name" label="Labels to add" wide />
    </>
  );
}

export function Rules() {
  const initial = (rules: JsonValue[]) => ({ Priority: nextPriority(rules), Action: { Block: {} }, Statement: { RateBasedStatement: RATE_LIMIT } });
  return <Items path="rules" label="Rules" item="rule" hint="The lowest priority is evaluated first. In JSON, you can paste rules from AWS unchanged." initial={initial}><Rule /></Items>;
}
