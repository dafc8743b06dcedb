# Inputs of the test in ../flag_effects.rs. $DIR is a temporary directory with the `files` below, and an empty `backup`.

# Commands that are not run. `*` stands for any parent.
unchecked: [
  # They change nothing in the cluster.
  "* list", "* get", get, diff, top, metrics, api export, api sdk, deployment diff, route match, route test, rollout follow,
  function logs, function invoke, logs tail, logs query, logs errors, alarm history, usage export, cluster status, cluster backup,
  team objects, stack events, template render,
  # They act on this machine or read from AWS.
  addon install, context use, init, join, join-command, dev, echo, completion, man, migrate aws,
  # Each request has a new key pair, so two cannot be compared.
  operator certificate,
]

# Flags that control the client, and are not sent.
local: [--yes, --wait, --wait-timeout, --drain-timeout, --follow, --token-file-out, --list]

files:
  text: sample-0123456789-0123456789
  policy.json: '{"Version": "2012-10-17", "Statement": []}'
  rules.json: '{"Rules": []}'
  addresses: 192.0.2.0/24
  logo.svg: <svg xmlns="http://www.w3.org/2000/svg"></svg>
  objects.yaml: '{kind: ApiKey, name: "${name}", spec: {}}'

# Values by flag, or else by the name of the value in the help. A flag with a fixed set of values gets each of them.
values:
  ADDRESS: 192.0.2.1/32
  ARN: arn:aws:iam::123456789012:role/sample
  CLAIM=VALUE: group=sample
  COUNT: "7"
  DIR: $DIR
  DURATION: 20s
  FILE: $DIR/text
  FILE|DIR: $DIR
  HOST:PORT: 192.0.2.1:80
  ID: a1b2c3
  N: "7"
  NAME: sample
  NAME=VALUE: name=sample
  PATH: /sample
  SECONDS: "7"
  TEXT: sample
  TIME: 2h
  URL: https://example.test
  URL|none: https://example.test
  assignments: description=sample

# Responses by method, or by method and kind.
responses:
  Config/List: {items: [{ref: {ids: [a1b2c3]}}]}
  Config/Get: {stored: {version: 1}}

# A command without scenarios has one with the values above. `with` names flags that all of a scenario's lines have.
commands: {}
