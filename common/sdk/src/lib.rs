//! Generates client SDKs and Postman collections from OpenAPI.
