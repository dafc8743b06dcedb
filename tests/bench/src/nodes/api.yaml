openapi: 3.0.1
info: {title: nodes, version: '1'}
paths:
  /cached:
    get:
      parameters: [{name: key, in: query, schema: {type: string}}]
      responses: {'200': {description: ok}}
      x-amazon-apigateway-integration:
        type: http_proxy
        httpMethod: GET
        uri: BACKEND/
        cacheKeyParameters: [method.request.querystring.key]
