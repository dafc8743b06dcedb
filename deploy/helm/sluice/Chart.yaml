apiVersion: v2
name: sluice
description: A self-hosted, clustered replacement for AWS API Gateway
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.25.0-0"
