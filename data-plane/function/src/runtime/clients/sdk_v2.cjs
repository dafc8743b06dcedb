// Makes version 2 of the AWS SDK for JavaScript use AWS_ENDPOINT_URL and AWS_ENDPOINT_URL_<SERVICE>, as later SDKs do.
//
// The SDK is often bundled, so a hook in the module loader would miss it. Every copy assigns `NodeHttpClient` to its namespace object while
// it loads, and an inherited setter sees that assignment.
'use strict';

function configuredEndpoint(serviceId = '') {
  const { env } = process;
  if (env.AWS_IGNORE_CONFIGURED_ENDPOINT_URLS?.toLowerCase() === 'true') return undefined;
  return env[`AWS_ENDPOINT_URL_${serviceId.toUpperCase().replace(/\W/g, '_')}`] || env.AWS_ENDPOINT_URL;
}

function patch(AWS) {
  const { initialize } = AWS.Service.prototype;
  AWS.Service.prototype.initialize = function (config) {
    const isExplicit = [config, AWS.config[this.serviceIdentifier], AWS.config].some((source) => source?.endpoint);
    const endpoint = isExplicit ? undefined : configuredEndpoint(this.api?.serviceId);
    if (!endpoint) return initialize.call(this, config);
    // SQS would send each request to the host of its queue's URL.
    if (this.serviceIdentifier === 'sqs') this.buildEndpoint = () => {};
    const signing = this.serviceIdentifier === 's3' ? { signatureVersion: 'v4' } : {};
    return initialize.call(this, { ...config, ...signing, endpoint, s3ForcePathStyle: true, hostPrefixEnabled: false });
  };
}

Object.defineProperty(Object.prototype, 'NodeHttpClient', {
  configurable: true,
  set(value) {
    Object.defineProperty(this, 'NodeHttpClient', { value, configurable: true, enumerable: true, writable: true });
    if (this.Service?.prototype?.initialize) patch(this);
  },
});
