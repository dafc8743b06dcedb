openapi: 3.0.1
info: { title: uploads, version: "1" }
paths:
  /upload:
    post:
      responses: { "200": { description: ok } }
      x-amazon-apigateway-integration:
        { type: http_proxy, httpMethod: POST, uri: "http://127.0.0.1:9/", requestTransferMode: STREAM }
