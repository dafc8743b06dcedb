openapi: 3.0.3
info: { title: protected, version: "1" }
paths:
  /health:
    get: { responses: { "200": { description: Healthy } } }
  /orders/:
    get: { responses: { "200": { description: The orders } } }
