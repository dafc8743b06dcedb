#!/usr/bin/env bash
# Shows how the fixtures in this directory were made. They are released data: never make them again.
#   generate.sh BINARIES SOURCE DESCRIPTORS
# BINARIES and SOURCE are the directories of a build and a checkout of the release; DESCRIPTORS is its descriptors.bin.
# It needs the AWS CLI, and moto as the destination of scheduled backups and the source of a migration.
set -euo pipefail
cd "$(dirname "$0")"
export PATH="$1:$PATH" SLUICE_CONTROL=http://127.0.0.1:17100
work=$(mktemp -d)
trap 'jobs -pr | xargs -r kill; wait; rm -rf "$work"' EXIT
out=$work/out
mkdir -p "$out"/{objects,configuration,cluster,level-4,level-5,level-6}

await() {
    for _ in $(seq 300); do
        "$@" >/dev/null 2>&1 && return
        sleep 0.2
    done
    echo "timed out: $*" >&2
    return 1
}
# start_data [DIRECTORY [FLAG...]]
start_data() {
    NODE_PATH=/hold-events sluice-data --data-dir "$out/${1:-data}" --follow "$SLUICE_CONTROL" --listen-http 127.0.0.1:18080 --cores 1 \
        --drain-delay 0s --drain-timeout 3s --listen-operations 127.0.0.1:17280 --listen-peer 127.0.0.1:0 --limits-functions 2 \
        "${@:2}" 2>>"$work/log" &
    data=$!
    await curl -fsS http://127.0.0.1:17280/readyz
}
stop() { kill "$1" && wait "$1"; }
request() { curl -fsS -o /dev/null -H 'x-api-key: example-key-0123456789-0123456789' "$url$1"; }
# aws_as KEY_FILE ARGUMENTS...
aws_as() {
    AWS_ACCESS_KEY_ID=$(jq -r .accessKeyId "$1") AWS_SECRET_ACCESS_KEY=$(jq -r .secretAccessKey "$1") aws "${@:2}"
}
admin() { aws_as "$work/admin-key.json" "$@"; }
member() { aws_as "$out/member-key.json" "$@"; }
has_status() { [ "$(sluice -o json stack get "$1" | jq -r .status)" = "$2" ]; }
has_usage() { sluice usage get "$1" | grep -q user/reader; }
# record DIRECTORY ARGUMENTS... saves a command's output. A backup contains all of it, except what `cluster` shows.
record() {
    local arguments="${*:2}" output
    output=$(sluice -o json "${@:2}" | sed 's/"ageSeconds": *[0-9]*,//')
    printf '{"arguments": "%s", "output": %s}\n' "$arguments" "$output" >"$out/$1/${arguments//[ \/]/_}.json"
}

# Prints one line per command, flag and environment variable.
interface() {
    local help command
    help=$("$@" -h)
    echo "$*"
    grep -E '^ +(-[a-zA-Z], )?--' <<<"$help" | grep -oE '^ +(-[a-zA-Z], )?--[a-z0-9-]+' | grep -oE -- '--?[a-zA-Z][a-z0-9-]*' | sed "s/^/$* | /"
    { grep -oE '\[env: [A-Z0-9_]+' <<<"$help" || true; } | sed "s/\[env: /$* | /"
    sed -n '/^Commands:/,/^$/s/^  \([a-z0-9-]\+\) .*/\1/p' <<<"$help" | while read -r command; do
        [ "$command" = help ] || interface "$@" "$command"
    done
}
for program in sluice sluice-control sluice-data; do
    interface "$program"
done | awk '!/^sluice [a-z].* \| (--(control|token-file|cert-file|key-file|ca-file|context|output|timeout|request-id|insecure|help)|-[oh]|SLUICE_.*)$/' >flags.txt
grep -oP '^\| .\Ksluice_[a-z_]+(\{[a-z_, ]*\})?' "$2/deploy/docs/reference/metrics.md" >metrics.txt
cp "$3" "$out/descriptors.bin"

echo 'exports.handler = async () => ({statusCode: 200, body: process.env.GREETING})' >"$work/index.js"
(cd "$work" && python3 -m zipfile -c hello.zip index.js)
HELLO_ZIP=$(base64 -w0 "$work/hello.zip")
export HELLO_ZIP
# An archive this large is stored in several chunks. It is not compressed, so that the fixture is.
(cd "$work" && head -c 1100000 /dev/zero >padding && zip -q0 uploaded.zip index.js padding)
mkdir -p "$work/nodejs/node_modules"
echo 'module.exports = "layer"' >"$work/nodejs/node_modules/tools.js"
# Functions inherit the data node's NODE_PATH. Under this script's, the first event fails and the next never ends.
cat >"$work/worker.js" <<'END'
exports.handler = async (event) => {
    if (event.httpMethod) {
        return {statusCode: 200, body: [process.env.GREETING, require('tools'), process.env.AWS_ACCESS_KEY_ID].join(' ')}
    }
    if (process.env.NODE_PATH.includes('/hold-events')) {
        if (event === 'failed') throw 'held'
        await new Promise((resolve) => setTimeout(resolve, 600000))
    }
    console.log(`delivered ${event}`)
}
END
cat >"$work/identify.js" <<'END'
exports.handler = async (event) => {
    console.log(`identified ${event.authorizationToken}`)
    const Statement = [{Effect: 'Allow', Action: 'execute-api:Invoke', Resource: event.methodArn}]
    return {principalId: event.authorizationToken, policyDocument: {Version: '2012-10-17', Statement}}
}
END
cat >"$work/charge.js" <<'END'
exports.handler = async () => {
    throw new Error(process.env.NODE_PATH.includes('/hold-events') ? 'declined by the release' : 'declined again')
}
END
(cd "$work" && zip -qr tools.zip nodejs && zip -q worker.zip worker.js && zip -q identify.zip identify.js && zip -q charge.zip charge.js)

certificate() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj "/CN=$1" \
        -keyout "$work/$1.key" -out "$work/$1.pem" "${@:2}" 2>/dev/null
}
certificate authority
certificate server -addext subjectAltName=DNS:partners.example.com,DNS:secure.example.com -addext basicConstraints=CA:FALSE
jq -Rr --rawfile CERTIFICATE "$work/server.pem" --rawfile PRIVATE_KEY "$work/server.key" --rawfile AUTHORITY "$work/authority.pem" \
    --arg LAYER "$work/tools.zip" --arg AUTHORIZER "$work/identify.zip" --arg CHARGE "$work/charge.zip" --arg OPENAPI "$PWD/protected.yaml" \
    'gsub("@(?<name>[A-Z_]+)@"; $ARGS.named[.name] | tojson)' objects.yaml >"$work/objects.yaml"

sluice-control --data-dir "$out/control" --bootstrap --plaintext --disk-reserve 0 --listen-admin 127.0.0.1:17100 \
    --listen-peer 127.0.0.1:17101 --listen-http 127.0.0.1:17180 2>>"$work/log" &
control=$!
await curl -fsS http://127.0.0.1:17180/readyz
start_data
sluice function create uploaded --zip-file "$work/uploaded.zip" --runtime nodejs20.x --handler index.handler \
    --function-timeout 20s --variable GREETING=uploaded
sluice apply -f "$work/objects.yaml"
sed 's/json: first/json: second/' "$work/objects.yaml" | sluice apply -f -
sluice -o json api get shop | jq -r .id >"$out/api-id"
url=http://127.0.0.1:18080/_aws/execute-api/$(cat "$out/api-id")/prod
await request /version
await curl -fsS -H 'host: store.localhost' http://127.0.0.1:18080/hello

export AWS_ENDPOINT_URL=http://127.0.0.1:17180 AWS_DEFAULT_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true
sluice iam user create admin
sluice -o json iam grant create --user admin --role admin --management-only >"$work/admin-key.json"
admin logs create-log-group --log-group-name /shop/access
admin logs put-retention-policy --log-group-name /shop/access --retention-in-days 1
admin apigateway create-documentation-version --rest-api-id "$(cat "$out/api-id")" --documentation-version v1
admin lambda publish-version --function-name hello
sluice iam grant create --access-key AKIAI44QH8DHBEXAMPLE --role viewer
admin logs create-log-group --log-group-name /shop/deleted
admin logs delete-log-group --log-group-name /shop/deleted
admin logs put-resource-policy --policy-name delivery --policy-document \
    '{"Statement": [{"Effect": "Allow", "Principal": {"Service": "delivery.logs.amazonaws.com"}, "Action": "logs:PutLogEvents", "Resource": "*"}]}'

# A finished rollout. The webhook is set afterwards, so that no event is pending.
sluice api deploy invoices --stage prod --rollout 10,50 --variable version=promoted
sluice rollout promote invoices prod
sluice stage set invoices prod rolloutWebhook/url=http://127.0.0.1:9/ rolloutWebhook/signingSecret=whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA
sluice -o json api get invoices | jq -r .id >"$out/invoices-id"

# Two stacks without a team. The second imports from the first.
admin cloudformation create-stack --stack-name platform --template-body '
Resources:
  SamCliSourceBucket: {Type: "AWS::S3::Bucket", Properties: {BucketName: artifacts}}
Outputs:
  Bucket: {Value: !Ref SamCliSourceBucket, Export: {Name: platform-bucket}}'
await has_status platform CREATE_COMPLETE
admin cloudformation create-stack --stack-name settings --template-body '
Resources:
  Parameter: {Type: "AWS::SSM::Parameter", Properties: {Name: /platform/bucket, Type: String, Value: !ImportValue platform-bucket}}'
await has_status settings CREATE_COMPLETE

# Teams, their members, and a member's stack with a change set that has not been executed.
sluice team assign billing api/invoices
sluice team share orders layer/tools
sluice operator create ann --role deployer --team orders --token-file-out "$work/ann.token"
sluice operator create archivist --role backup --token-file-out "$work/archivist.token"
sluice iam user create orders-ci
sluice -o json iam grant create --user orders-ci --role deployer --team orders --management-only >"$out/member-key.json"
member s3api put-object --bucket artifacts --key worker.zip --body "$work/worker.zip"
member s3api put-object --bucket artifacts --key stack.yaml --body stack.yaml
member cloudformation create-stack --stack-name orders --template-url https://artifacts.s3.amazonaws.com/stack.yaml \
    --capabilities CAPABILITY_NAMED_IAM --parameters ParameterKey=Bucket,ParameterValue=artifacts ParameterKey=Greeting,ParameterValue=created
await has_status orders CREATE_COMPLETE
member cloudformation create-change-set --stack-name orders --change-set-name pending --use-previous-template \
    --capabilities CAPABILITY_NAMED_IAM --parameters ParameterKey=Bucket,UsePreviousValue=true ParameterKey=Greeting,ParameterValue=updated
member apigateway update-account --patch-operations op=replace,path=/cloudwatchRoleArn,value=arn:aws:iam::123456789012:role/orders
member logs create-log-group --log-group-name /orders/deleted
member logs delete-log-group --log-group-name /orders/deleted
sluice -o json api get orders | jq -r .id >"$out/orders-id"
orders=http://127.0.0.1:18080/_aws/execute-api/$(cat "$out/orders-id")/prod
await curl -fsS "$orders/greeting"
# Log rows of 16 KiB or more are compressed with LZ4. Each of these lines has the agent three times.
agent=$(printf 'x%.0s' {1..6000})
curl -fsS -A "$agent" "$orders/ping?[1-3]"

# A nested stack with a custom resource, and a change set that has not been executed.
admin cloudformation create-stack --stack-name templates --template-body '
Resources:
  SamCliSourceBucket: {Type: "AWS::S3::Bucket", Properties: {BucketName: templates}}'
await has_status templates CREATE_COMPLETE
admin s3api put-object --bucket templates --key child.yaml --body child.yaml
admin cloudformation create-stack --stack-name parent --template-body file://parent.yaml --parameters ParameterKey=Suffix,ParameterValue=created
await has_status parent CREATE_COMPLETE
admin cloudformation create-change-set --stack-name parent --change-set-name pending --use-previous-template --include-nested-stacks \
    --parameters ParameterKey=Suffix,ParameterValue=updated

# A share with the platform, a function role's grant, an inline policy, and a policy that is bound to a team's API.
sluice team share none api/invoices
sluice iam grant create --function-role provider --role viewer
admin iam put-user-policy --user-name reader --policy-name no-writes --policy-document \
    '{"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Action": "execute-api:Invoke", "Resource": "arn:aws:execute-api:*:*:*/*/POST/*"}]}'
admin lambda add-permission --function-name provider --statement-id invoices --action lambda:InvokeFunction \
    --principal apigateway.amazonaws.com --source-arn "arn:aws:execute-api:us-east-1:123456789012:$(cat "$out/invoices-id")/*"

# A stage that has served three deployments, a key with three values, and a key that expires before `created`.
sluice -o json api get tenants | jq -r .id >"$out/tenants-id"
sluice -o json stage get tenants prod | jq -r .deploymentId >"$out/tenants-first-deployment"
for _ in 1 2; do sluice api deploy tenants --stage prod; done
sluice key rotate rotated --overlap 0s --value-file - <<<example-key-0123456789-previous
sluice key rotate rotated --overlap 7d --expires 90d --value-file - <<<example-key-0123456789-current
sluice key set expired --expires 5s

# One caller uses its whole quota, and another 15 of 20 requests. The data node saves the first as nearly spent.
tenants=http://127.0.0.1:18080/_aws/execute-api/$(cat "$out/tenants-id")/prod
curl -fsS --fail-early -H 'authorization: active' "$tenants/by-caller?[1-15]"
curl -fsS --fail-early -H 'authorization: spent' "$tenants/by-caller?[1-20]"
await grep -q caller- "$out/data/quotas.nearly-spent"

# A team with a credential of its own, and a caller who has been erased. --force accepts that the function's credential changes.
sluice team assign payments api/payments function/charge --force
sluice -o json api get payments | jq -r .id >"$out/payments-id"
uploads=http://127.0.0.1:18080/_aws/execute-api/$(sluice -o json api get uploads | jq -r .id)/prod
curl -fsS --aws-sigv4 aws:amz:us-east-1:execute-api --user AKIAI44QH8DHBEXAMPLE:example-secret-of-the-user-0123456789abc "$uploads/files"
await has_usage uploaders
sluice usage erase arn:aws:iam::123456789012:user/reader --yes

# Stacks of one name in two regions, with a skipped and a mapped resource. One has a change set that has not been executed.
for region in us-east-1 eu-west-1; do
    admin cloudformation create-stack --region "$region" --stack-name regional --template-body file://regional.yaml \
        --client-request-token "creation-$region" \
        --parameters ParameterKey=Suffix,ParameterValue=created --query StackId --output text >"$out/regional-$region-id"
    await has_status "$(cat "$out/regional-$region-id")" CREATE_COMPLETE
done
admin cloudformation create-change-set --stack-name regional --change-set-name pending --use-previous-template \
    --parameters ParameterKey=Suffix,ParameterValue=updated

# An alarm that belongs to a region, and a function that has left its log group.
admin cloudwatch put-metric-alarm --region eu-west-1 --alarm-name european --namespace AWS/ApiGateway --metric-name 5XXError \
    --statistic Sum --period 60 --evaluation-periods 1 --threshold 100 --comparison-operator GreaterThanThreshold
admin lambda update-function-configuration --function-name uploaded --logging-config LogGroup=/shop/functions
sluice cluster token create --role data --reusable
for api in protected metered; do sluice -o json api get "$api" | jq -r .id >"$out/$api-id"; done

# The staged template and this export retain the first credential key.
sluice get Credential >"$out/credentials.yaml"
sluice cluster rotate-key --credentials

python3 -m moto.server -H 127.0.0.1 -p 17500 2>>"$work/log" &
await curl -fsS -X PUT http://127.0.0.1:17500/backups
sluice cluster backup-schedule --every 31d --keep 3 --s3 s3://backups/sluice --credential backups

# A migrated key, and the record of its copy.
AWS_ACCESS_KEY_ID=source AWS_SECRET_ACCESS_KEY=source aws --endpoint-url http://127.0.0.1:17500 apigateway create-api-key --name migrated \
    --enabled --value example-key-0123456789-migrated --query id --output text >"$out/migrated-key-id"
AWS_ACCESS_KEY_ID=source AWS_SECRET_ACCESS_KEY=source sluice migrate aws --endpoint-url http://127.0.0.1:17500 --region us-east-1

# Three requests with the key reach the control node's stores. A node that stops returns its unused quota.
for _ in 1 2 3; do request /orders; done
stop "$data"
# A named node reports its shutdown, and never returns. An ephemeral one leaves the cluster.
start_data stopped --name gateway-1
stop "$data"
start_data ephemeral --ephemeral
stop "$data"
rm -r "$out/stopped" "$out/ephemeral"
sed -n 's/^kind: //p' objects.yaml | sort -u | while read -r kind; do
    sluice -o json get "$kind" >"$out/objects/$kind.json"
done
for stack in platform settings orders; do
    record configuration stack get "$stack"
    record configuration stack events "$stack" --all
done
record configuration team objects --all
record configuration stage get invoices prod
record level-4 stack list
record level-4 stack get parent
record level-4 stack events parent --all
record level-4 team get billing
record level-4 key get rotated
record level-4 usage get callers
record level-4 stage get tenants prod
record level-5 account list
record level-5 team get payments
record level-5 usage get uploaders
record level-6 api access protected
record level-6 api access metered
record level-6 audit list --method Config/Apply
record cluster operator list
record cluster iam grant list
record cluster cluster backup-schedule
sluice cluster backup "$out/backup"
if grep -qF "$agent" "$out"/control/telemetry/store/*.log; then
    echo "a row of the team's log is not compressed" >&2
    exit 1
fi

# Two more requests stay in the data node's spool, and three events in its queue.
cp -a "$out/data" "$out/data-with-delivery"
start_data
stop "$control"
for _ in 1 2; do curl -sS -o /dev/null "$url/signed"; done
curl -fsS --json '"failed"' "$orders/jobs"
await compgen -G "$out/data/functions/events/*.1.*"
for event in running waiting; do curl -fsS --json "\"$event\"" "$orders/jobs"; done
stop "$data"

# In a copy of the data node's directory, an event has failed, and its record waits for the unreachable destination.
start_data data-with-delivery
curl -fsS --json '"card"' "http://127.0.0.1:18080/_aws/execute-api/$(cat "$out/payments-id")/prod/charges"
await grep -rq 'declined by the release' "$out/data-with-delivery/functions/events"
stop "$data"
# The tests' clock starts 30 s after `created`. The failed event's retry, after one minute, is then due.
sleep 30

date +%s >"$out/created"
find "$out" -name 'LOG*' -delete
tar --sort=name --owner=0 --group=0 --numeric-owner -czf files.tar.gz -C "$out" .
