# There is no published image; build deploy/Dockerfile and push it to your registry.
image: tapedeck:local
imagePullSecrets: []

# The number of nodes. Each needs a worker of its own, and a certificate in the Secret.
replicas: 3

# The name of the StatefulSet, the Service and the Secret. It cannot change after the installation.
# Empty: the name of the release, or RELEASE-tapedeck if the chart is a dependency of another.
# With helm template or Argo CD, or after you delete the StatefulSet, an older dependency keeps its name only if you set it.
fullnameOverride: ""

# An existing Secret with ca.crt, node-POD.crt and node-POD.key for each pod, admin.token and monitor.token.
# Empty: the name above.
secretName: ""
# An optional Secret of the type kubernetes.io/tls, for clients that dial its host names.
publicCertificateSecretName: ""

# Kubernetes does not let an upgrade change these. The deployment page says how to enlarge the volumes.
storage:
  size: 100Gi
  className: "" # empty: the default class

# A node sizes its queues and caches to the memory limit.
resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}

# Use each pod's zone as its rack. This needs the label topology.kubernetes.io/zone on pods, which Kubernetes
# copies from the worker since 1.35. A pod without it exits with "--rack: empty value".
racksFromZones: false

kafka:
  enabled: false # on port 9092, for clients in the Kubernetes cluster
pubsub:
  enabled: false # on the API's port, 7070

disruptionBudget:
  enabled: true # at most one pod is evicted at a time

# These need the Prometheus Operator.
prometheus:
  enabled: false
  labels: {} # by which your Prometheus selects monitors and rules
  # The Secret's key with the token that Prometheus sends: one line of monitor.token, without its newline.
  # Given a newline, the chart copies the first token to another Secret at each upgrade, which helm template cannot.
  tokenKey: monitor.token
  rules: "" # --set-file prometheus.rules=monitoring/alerts.yml

# Further flags of tapedeck serve, such as --object-store=s3://BUCKET/PREFIX, and their credentials.
extraArgs: []
extraEnv: []
serviceAccountName: ""
# Nodes need their token to accept Kubernetes service accounts through OIDC; see docs/operations/security.md.
automountServiceAccountToken: false

nodeSelector: {}
tolerations: []
podAnnotations: {}
serviceAnnotations: {}

# Each field that you set replaces the chart's field of that name; kubernetes.yaml shows those.
affinity: {} # podAntiAffinity keeps the pods on different workers
securityContext: {}
podSecurityContext:
  fsGroup: 10001 # null on OpenShift, which assigns the group

# Overrides for an upgrade that the chart refuses. Each works in one revision of the release, which the refusal names.
# The checks need permission to get pods and to list StatefulSets and volume claims. They see only the pods, and a pod
# whose disk is nearly full stays ready, so run tapedeck cluster wait before an upgrade.
# After a repair, delete the failing pods, but not their volume claims. When all are ready, upgrade again to update the
# rest. A rollback to the repair restarts no pod either, although Helm reports success.
repairInRevision: 0 # upgrade although pods are down, and restart none
shrinkInRevision: 0 # lower replicas although the pods do not show that their nodes were removed
