// Builds and reads ARNs, so that users need only names.
import type { Account } from "@gen/model/v1/account_pb";

type AccountIdentity = Pick<Account, "accountId" | "region">;

export const regionOf = (account?: AccountIdentity) => account?.region ?? "us-east-1";
export const partitionOf = (region: string) => (region.startsWith("cn-") ? "aws-cn" : region.startsWith("us-gov-") ? "aws-us-gov" : "aws");

export function arn(account: AccountIdentity | undefined, service: string, resource: string, region = regionOf(account)): string {
  return `arn:${partitionOf(region)}:${service}:${service === "iam" ? "" : region}:${account?.accountId ?? "000000000000"}:${resource}`;
}

/** Returns the URI of an integration. `target` is `action/NAME` or `path/PATH`. */
export function serviceUri(region: string, service: string, target: string): string {
  return `arn:${partitionOf(region)}:apigateway:${region}:${service}:${target}`;
}

export function parseServiceUri(uri: string) {
  const [whole, region = "", service = "", style = "", action = ""] = /^arn:[^:]+:apigateway:([^:]*):([^:]*):(action|path)\/(.*)$/s.exec(uri) ?? [];
  return whole ? { region, service, style, action } : undefined;
}

export function functionUri(account: Account | undefined, name: string): string {
  return serviceUri(regionOf(account), "lambda", `path/2015-03-31/functions/${arn(account, "lambda", `function:${name}`)}/invocations`);
}

export const isFunctionUri = (uri: string) => /:lambda:path\/.*\/functions\/.*invocations$/.test(uri);

/** Returns the name of the function in an ARN or invocation URI. */
export function functionName(uri: string): string {
  return /:function:([^/]+)/.exec(uri)?.[1] ?? "";
}
