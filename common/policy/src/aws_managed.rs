//! Built-in approximations of AWS-managed IAM policies, limited to invocations and the services that functions can call in the cluster.

use serde_json::json;

const ALL: &[&str] = &["*"];
const INVOKE_FUNCTION: &[&str] = &["lambda:InvokeFunction"];

/// The statements of AWS-managed policies, as (effect, actions, policy names). Each applies to every resource.
const POLICIES: &[(&str, &[&str], &[&str])] = &[
    ("Allow", ALL, &["AdministratorAccess"]),
    ("Allow", &["execute-api:*", "lambda:*"], &["PowerUserAccess"]),
    ("Allow", &["apigateway:*"], &["AmazonAPIGatewayAdministrator", "PowerUserAccess"]),
    ("Allow", &["execute-api:Invoke", "execute-api:ManageConnections"], &["AmazonAPIGatewayInvokeFullAccess"]),
    ("Allow", &["lambda:*"], &["AWSLambda_FullAccess", "AWSLambdaFullAccess"]),
    ("Allow", &["lambda:Get*", "lambda:List*"], &["AWSLambda_ReadOnlyAccess", "ReadOnlyAccess"]),
    ("Allow", &["apigateway:GET"], &["ReadOnlyAccess"]),
    ("Allow", &["ssm:*"], &["AmazonSSMFullAccess", "PowerUserAccess"]),
    ("Allow", &["ssm:Describe*", "ssm:Get*", "ssm:List*"], &["AmazonSSMReadOnlyAccess", "ReadOnlyAccess"]),
    ("Allow", &["ssm:GetParameter", "ssm:GetParameters"], &["AmazonSSMManagedInstanceCore"]),
    (
        "Allow",
        &["logs:*"],
        &["CloudWatchLogsFullAccess", "CloudWatchFullAccess", "CloudWatchFullAccessV2", "PowerUserAccess"],
    ),
    (
        "Allow",
        &[
            "logs:Describe*",
            "logs:FilterLogEvents",
            "logs:Get*",
            "logs:List*",
            "logs:StartLiveTail",
            "logs:StartQuery",
            "logs:StopQuery",
            "logs:TestMetricFilter",
        ],
        &["CloudWatchLogsReadOnlyAccess", "CloudWatchReadOnlyAccess", "ReadOnlyAccess"],
    ),
    ("Allow", &["cloudwatch:*"], &["CloudWatchFullAccess", "CloudWatchFullAccessV2", "PowerUserAccess"]),
    (
        "Allow",
        &["cloudwatch:Describe*", "cloudwatch:Get*", "cloudwatch:List*"],
        &["CloudWatchReadOnlyAccess", "ReadOnlyAccess"],
    ),
    ("Allow", &["cloudformation:*"], &["AWSCloudFormationFullAccess", "PowerUserAccess"]),
    (
        "Allow",
        &["cloudformation:Describe*", "cloudformation:Get*", "cloudformation:List*", "cloudformation:ValidateTemplate"],
        &["AWSCloudFormationReadOnlyAccess", "ReadOnlyAccess"],
    ),
    ("Allow", &["acm:*"], &["AWSCertificateManagerFullAccess", "PowerUserAccess"]),
    ("Allow", &["acm:Describe*", "acm:Get*", "acm:List*"], &["AWSCertificateManagerReadOnly", "ReadOnlyAccess"]),
    ("Allow", &["wafv2:*"], &["AWSWAFFullAccess", "PowerUserAccess"]),
    (
        "Allow",
        &["wafv2:CheckCapacity", "wafv2:Describe*", "wafv2:Get*", "wafv2:List*"],
        &["AWSWAFReadOnlyAccess", "ReadOnlyAccess"],
    ),
    ("Allow", &["iam:Get*", "iam:List*"], &["IAMReadOnlyAccess", "ReadOnlyAccess"]),
    (
        "Allow",
        INVOKE_FUNCTION,
        &[
            "AWSLambdaRole",
            "AWSCodeDeployRoleForECS",
            "AWSLambdaInvocation-DynamoDB",
            "AdministratorAccess-Amplify",
            "AmazonDynamoDBFullAccesswithDataPipeline",
            "DataScientist",
            "SystemAdministrator",
        ],
    ),
    (
        "Deny",
        ALL,
        &[
            "AWSDenyAll",
            "AWSIAMIdentityCenterAllowListForIdentityContext",
            "AmazonDataZoneEnvironmentRolePermissionsBoundary",
            "AmazonSecurityLakePermissionsBoundary",
            "IAMAuditRootUserCredentials",
            "IAMCreateRootUserPassword",
            "IAMDeleteRootUserCredentials",
            "S3UnlockBucketPolicy",
            "SQSUnlockQueuePolicy",
        ],
    ),
    (
        "Deny",
        &["execute-api:*"],
        &[
            "AmazonDataZoneSageMakerEnvironmentRolePermissionsBoundary",
            "SageMakerStudioProjectUserRolePermissionsBoundary",
        ],
    ),
    ("Deny", INVOKE_FUNCTION, &["AWSCompromisedKeyQuarantineV4"]),
];

/// Returns Sluice's approximation of the AWS-managed policy `arn`, as JSON. For an unknown ARN, the policy has no statements.
pub fn aws_managed_document(arn: &str) -> String {
    let name = arn.rsplit('/').next().unwrap_or_default();
    let known = POLICIES.iter().filter(|(.., names)| names.iter().any(|known| known.eq_ignore_ascii_case(name)));
    let statements: Vec<_> =
        known.map(|(effect, actions, _)| json!({"Effect": effect, "Action": actions, "Resource": "*"})).collect();
    json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}
