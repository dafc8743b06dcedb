//! The names that AWS's patch paths use in place of JSON fields.

/// The settings of a method or route: AWS's group and name, and the JSON field.
pub const METHOD_SETTINGS: &[(&str, &str, &str)] = &[
    ("metrics", "enabled", "metricsEnabled"),
    ("logging", "loglevel", "loggingLevel"),
    ("logging", "dataTrace", "dataTraceEnabled"),
    ("throttling", "burstLimit", "throttlingBurstLimit"),
    ("throttling", "rateLimit", "throttlingRateLimit"),
    ("caching", "enabled", "cachingEnabled"),
    ("caching", "ttlInSeconds", "cacheTtlInSeconds"),
    ("caching", "staleIfErrorSeconds", "cacheStaleIfErrorSeconds"),
    ("caching", "dataEncrypted", "cacheDataEncrypted"),
    ("caching", "requireAuthorizationForCacheControl", "requireAuthorizationForCacheControl"),
    ("caching", "unauthorizedCacheControlHeaderStrategy", "unauthorizedCacheControlHeaderStrategy"),
];
