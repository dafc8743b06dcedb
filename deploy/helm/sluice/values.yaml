# How to found the cluster with this chart is in deploy/docs/containers.md; values that are not here are refused.

# Built by deploy/container/Containerfile and put where the cluster takes its images from.
image:
  repository: sluice
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # - name: registry

# Secret with `operator.token` and `ca.pem` of the cluster: by it pods whose volume is empty get their join tokens. Made by the
# operator once the cluster is founded; until then only the founding node starts.
operatorSecret: sluice-operator

# The IP families of the pod network, the primary one first: [IPv6], [IPv4, IPv6] or [IPv6, IPv4]. Empty means IPv4.
ipFamilies: []

control:
  # 1, 3, 5 or 7. It can grow, by two at a time, and not shrink: the chart takes no control node out of the cluster.
  replicas: 3
  # Whether the first pod founds a cluster when its volume is empty and there is no operatorSecret. For the first
  # installation only.
  bootstrap: false
  # What sluice-control reads as its file (TOML). Addresses, folder, join and drain_timeout are set by the chart.
  settings: |
    log_format = "json"
  drainTimeoutSeconds: 5
  storage:
    size: 10Gi
    className: "" # default: the cluster's default class; should be a local disk or one that syncs as fast
  # Whether two control nodes may share a machine: DoNotSchedule or ScheduleAnyway.
  spread: DoNotSchedule
  resources:
    requests: {cpu: 500m, memory: 512Mi}
    limits: {memory: 2Gi}
  nodeSelector: {}
  tolerations: []
  # As for data nodes, below.
  serviceAccountName: ""
  podAnnotations: {}
  env: []
  envFrom: []
  extraVolumes: []
  extraVolumeMounts: []

data:
  replicas: 2
  # Traffic threads of a pod; the request of CPU should be as large.
  cores: 2
  # What sluice-data reads as its file (TOML). Addresses, folder, cores, follow and the drain are set by the chart.
  settings: |
    log_format = "json"
    # trusted_proxies = ["10.0.0.0/8"]
  # /readyz fails at once, clients are taken on for the delay, requests in flight then have the timeout.
  drainDelaySeconds: 10
  drainTimeoutSeconds: 35
  storage:
    # Enabled: a StatefulSet; a pod stays the same node, and starts from its last-good configuration when no control node is
    # there. Disabled: a Deployment; each new pod joins as a new node, and the old ones stay in `sluice node list` as gone.
    enabled: true
    size: 1Gi
    className: ""
  spread: ScheduleAnyway
  maxUnavailable: 1
  service:
    type: ClusterIP # or LoadBalancer, NodePort
    port: 80
    annotations: {}
    externalTrafficPolicy: Cluster # Local keeps the client's address; not for ClusterIP
  tls:
    # Secret of the type kubernetes.io/tls, as cert-manager makes them: its certificate is for clients on 8443, and a renewed
    # one is served without a restart. Without one there is no HTTPS.
    secret: ""
    port: 443 # of the service
  resources:
    requests: {cpu: "2", memory: 512Mi}
    limits: {memory: 2Gi}
  nodeSelector: {}
  tolerations: []
  # An existing service account, such as one that is bound to an IAM role. Default: the namespace's default account.
  serviceAccountName: ""
  podAnnotations: {}
  # Additional environment of the node's container, in Kubernetes' format.
  env: [] # - {name: AWS_REGION, value: eu-west-1}
  envFrom: [] # - secretRef: {name: aws-keys}
  # Additional volumes, such as a backend CA file. The names node, settings, operator and tls are reserved.
  extraVolumes: [] # - {name: backend-ca, configMap: {name: backend-ca}}
  extraVolumeMounts: [] # - {name: backend-ca, mountPath: /etc/sluice/backend-ca, readOnly: true}

networkPolicy:
  enabled: true
  # Who may call port 7100 beside the pods of this chart, as `from` of a NetworkPolicy.
  operators: []
  # Who may read metrics (7180, 7280).
  monitoring:
    - namespaceSelector: {}
