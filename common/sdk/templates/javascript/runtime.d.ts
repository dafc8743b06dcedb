/** The value of a path, query or header parameter. */
export type Parameter = string | number | boolean;

/** An access key for Signature Version 4. */
export interface AwsCredentials {
  accessKeyId: string;
  secretAccessKey: string;
  region: string;
  /** Required for a temporary key. */
  sessionToken?: string;
}

export interface ClientOptions {
  /** Replaces the URL that the SDK was generated for. */
  baseUrl?: string;
  /** Sent as `x-api-key`. */
  apiKey?: string;
  /** Sent as `Authorization: Bearer TOKEN`. A function is called for each request. */
  token?: string | (() => string | Promise<string>);
  /** Signs the requests that need IAM authorization. A function is called for each request. */
  aws?: AwsCredentials | (() => AwsCredentials | Promise<AwsCredentials>);
  /** Values for a custom authorizer, by header or query parameter name. */
  credentials?: Record<string, string>;
  /** Headers for every request. */
  headers?: Record<string, string>;
  /** Milliseconds per request. Default: 60,000. */
  timeout?: number;
  fetch?: typeof fetch;
}

export interface RequestOptions {
  /** Additional headers. */
  headers?: Record<string, string>;
  /** Additional query parameters. */
  query?: Record<string, Parameter | readonly Parameter[]>;
  /** Cancels the request. It replaces the client's timeout. */
  signal?: AbortSignal;
}

export interface Response<T> {
  readonly status: number;
  readonly headers: Headers;
  /** The parsed body, or null if it is empty or not JSON. It is not validated against the model. */
  readonly data: T;
  readonly body: Uint8Array;
  /** The body, decoded as UTF-8. */
  readonly text: string;
}

/** A response with a status outside 200 to 299. */
export declare class ApiError extends Error {
  readonly status: number;
  /** The parsed body, or null if it is empty or not JSON. */
  readonly data: unknown;
  readonly response: Response<unknown>;
}
/** Status 400. */
export declare class BadRequestError extends ApiError {}
/** Status 401. */
export declare class UnauthorizedError extends ApiError {}
/** Status 403. */
export declare class ForbiddenError extends ApiError {}
/** Status 404. */
export declare class NotFoundError extends ApiError {}
/** Status 409. */
export declare class ConflictError extends ApiError {}
/** Status 429. */
export declare class TooManyRequestsError extends ApiError {}
/** Status 500 or above. */
export declare class ServerError extends ApiError {}
/** A successful response whose body should be JSON, but is not. */
export declare class InvalidResponseError extends ApiError {}
