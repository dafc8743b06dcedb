# The HTTP API and the WebSocket API of the training run. train.py replaces BACKEND.
kind: HttpApi
name: store
spec:
  corsConfiguration: {allowOrigins: ['https://store.example']}
  routes:
    GET /products/{id}:
      integration: {integrationType: HTTP_PROXY, integrationUri: 'BACKEND/products/{id}'}
    $default:
      integration: {integrationType: HTTP_PROXY, integrationUri: 'BACKEND'}
  stages:
    $default: {autoDeploy: true}
---
kind: WebSocketApi
name: chat
spec:
  routeSelectionExpression: $request.body.action
  routes:
    send:
      routeResponseSelectionExpression: $default
      routeResponses: {$default: {}}
      integration: {integrationType: HTTP_PROXY, integrationMethod: POST, integrationUri: 'BACKEND/messages'}
    ping:
      routeResponseSelectionExpression: $default
      routeResponses: {$default: {}}
      integration:
        integrationType: MOCK
        requestTemplates: {$default: '{"statusCode": 200}'}
        integrationResponses:
          $default:
            responseTemplates: {$default: '{"message": "pong", "connectionId": "$context.connectionId"}'}
  stages:
    prod: {autoDeploy: true}
