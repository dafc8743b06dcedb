//! The AWS-managed policies that `ListPolicies` always includes, so that Terraform can find them by name.

/// Each path, with the names of the policies that serverless projects commonly use.
const NAMES: [(&str, &str); 2] = [
    (
        "/",
        "AWSDenyAll AWSLambdaExecute AWSLambdaInvocation-DynamoDB AWSLambda_FullAccess AWSLambda_ReadOnlyAccess \
         AWSStepFunctionsFullAccess AWSXRayDaemonWriteAccess AWSXrayFullAccess AWSXrayWriteOnlyAccess AdministratorAccess \
         AmazonAPIGatewayAdministrator AmazonAPIGatewayInvokeFullAccess AmazonBedrockFullAccess AmazonCognitoPowerUser \
         AmazonDynamoDBFullAccess AmazonDynamoDBReadOnlyAccess AmazonEC2ContainerRegistryReadOnly \
         AmazonEventBridgeFullAccess AmazonKinesisFirehoseFullAccess AmazonKinesisFullAccess AmazonRDSDataFullAccess \
         AmazonS3FullAccess AmazonS3ReadOnlyAccess AmazonSESFullAccess AmazonSNSFullAccess AmazonSQSFullAccess \
         AmazonSSMManagedInstanceCore AmazonSSMReadOnlyAccess CloudWatchFullAccess \
         CloudWatchLambdaInsightsExecutionRolePolicy CloudWatchLogsFullAccess PowerUserAccess ReadOnlyAccess \
         SecretsManagerReadWrite AWSCertificateManagerFullAccess AWSCertificateManagerReadOnly AWSCloudFormationFullAccess \
         AWSCloudFormationReadOnlyAccess AWSWAFFullAccess AWSWAFReadOnlyAccess AmazonSSMFullAccess CloudWatchFullAccessV2 \
         CloudWatchLogsReadOnlyAccess CloudWatchReadOnlyAccess IAMReadOnlyAccess",
    ),
    (
        "/service-role/",
        "AWSLambdaBasicExecutionRole AWSLambdaDynamoDBExecutionRole AWSLambdaENIManagementAccess \
         AWSLambdaKinesisExecutionRole AWSLambdaMSKExecutionRole AWSLambdaRole AWSLambdaSQSQueueExecutionRole \
         AWSLambdaVPCAccessExecutionRole AmazonAPIGatewayPushToCloudWatchLogs AmazonECSTaskExecutionRolePolicy",
    ),
];

/// Returns the ARNs of the policies in a partition.
pub(super) fn arns(partition: &str) -> impl Iterator<Item = String> {
    NAMES.into_iter().flat_map(move |(path, names)| {
        names.split(' ').map(move |name| format!("arn:{partition}:iam::aws:policy{path}{name}"))
    })
}
