# What a client sees of a backend's headers.
source: Amazon API Gateway important notes
integration: {type: http_proxy, httpMethod: GET, uri: 'http://${stageVariables.backend}/pets'}
request: {line: GET /pets/7}
upstream: {line: GET /pets}
---
name: headers that the gateway writes itself are remapped
backend: {headers: {Date: 'Tue, 01 Dec 2026 00:00:00 GMT', Server: nginx, Via: 1.1 cache}, body: ok}
answer:
  headers:
    server: null
    via: null
    x-amzn-remapped-content-length: 2
    x-amzn-remapped-date: Tue, 01 Dec 2026 00:00:00 GMT
    x-amzn-remapped-server: nginx
  body: ok
---
name: the request ID of a backend is remapped
source: LocalStack, test_apigateway_http.snapshot.json (test_http_proxy_integration_request_data_mappings)
backend: {headers: {x-amzn-RequestId: inner-1}}
answer: {headers: {x-amzn-requestid: '*', x-amzn-remapped-x-amzn-requestid: inner-1}}
---
name: a proxy's answer asks for authentication under its own name
backend: {status: 401, headers: {WWW-Authenticate: Basic}}
answer: {status: 401, headers: {www-authenticate: Basic, x-amzn-remapped-www-authenticate: null}}
---
name: an answer has the ids of its request, and a proxy's no trace
answer: {headers: {x-amzn-requestid: '*', x-amz-apigw-id: '*', x-amzn-trace-id: null, x-amzn-remapped-x-amzn-requestid: null}}
---
name: an answer that is mapped has its trace
integration: {type: http, responses: {default: {statusCode: 200}}}
answer: {headers: {x-amzn-requestid: '*', x-amzn-trace-id: '*'}}
---
name: headers that are mapped without a proxy are remapped where they would mean the gateway
integration:
  type: http
  responses:
    default:
      statusCode: 200
      responseParameters:
        method.response.header.Authorization: "'a'"
        method.response.header.Host: "'b'"
        method.response.header.User-Agent: "'c'"
        method.response.header.WWW-Authenticate: integration.response.header.WWW-Authenticate
backend: {headers: {WWW-Authenticate: Basic}}
answer:
  headers:
    authorization: null
    www-authenticate: null
    x-amzn-remapped-authorization: a
    x-amzn-remapped-host: b
    x-amzn-remapped-user-agent: c
    x-amzn-remapped-www-authenticate: Basic
