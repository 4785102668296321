# Unknown and malformed values are always refused. This also refuses `global`, and settings that only Apache needs.
strict: false
# Each skips the checks of one change, and a refusal prints the value to give. The second is for values in Git.
skipChecksInRevision: 0
skipChecksFor: ""

image:
  # Required: the repository to which you pushed the image of Castor's Dockerfile.
  repository: ""
  # If empty, the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The name servers of a running Apache RocketMQ, such as "ns0:9876;ns1:9876", for `castor topic move`.
# The default names then become Castor and castor-a, and TLS is optional whatever tlsMode says.
beside: ""
clusterName: DefaultCluster
clusterDomain: cluster.local

# "required" keeps the pods of each set apart, and so needs three nodes. "preferred" fits on one.
antiAffinity: required
topologyKey: kubernetes.io/hostname

# The pods of each set spread over the zones where they can.
zones:
  # Tells each broker its zone. This creates a ClusterRole that may read nodes.
  enabled: true
  label: topology.kubernetes.io/zone

# Fields for every object (all), every pod (pod) and the main container of every pod (container).
# Each part below has a `merge` of its own, which also takes the kinds of its objects. known.yaml lists them.
merge: {}
# The pods of the checks and of `helm test`. Like the console, backups and apply, they have the
# image, nodeSelector, tolerations, serviceAccountName, variables and files of the first broker group.
hooks:
  merge: {}

# The Job that creates the Secrets which the values below do not name. It may create Secrets, but not read them.
secrets:
  merge: {}

# With true, the cluster has only the protection of the Secrets that you name below. Without any,
# everyone who reaches it can send, read and delete everything.
open: false

# These name Secrets of your own in the release's namespace. For each empty one, the chart creates
# RELEASE-tls, RELEASE-cluster, RELEASE-users or RELEASE-key once. See docs/deploy/kubernetes.md.
#
# The certificate of all servers: tls.crt, tls.key and optionally ca.crt, as cert-manager writes them.
# With ca.crt, servers and the tools in their pods check the certificates of the servers that they call.
tlsSecret: ""
# "permissive" also takes plain text, and checks no certificate.
tlsMode: enforcing
# The key cluster.secret, by which servers and the tools in their pods prove membership.
clusterSecret: ""
# "permissive" also works with servers that prove nothing, and leaves the checks of users off.
clusterAuthMode: enforcing
# The keys initAuthenticationUser and innerClientAuthenticationCredentials, for brokers and proxies.
# The tools in their pods sign as the second user.
# With an enforced clusterSecret, this turns on authenticationEnabled and authorizationEnabled.
# Otherwise the cluster stays OPEN, unless the config of brokers and proxies turns them on.
usersSecret: ""
# The key auth.key, with which brokers encrypt the passwords that they store.
keySecret: ""

certManager:
  # With an issuer, such as {name: company, kind: ClusterIssuer}, cert-manager writes and renews tlsSecret.
  issuerRef: {}
  # Names and addresses beside those of the Services, outside.host and console.hosts.
  # They also count for the certificate that the chart creates.
  hosts: []

# Serves remoting clients outside Kubernetes through node ports. See docs/deploy/kubernetes.md.
outside:
  # The name or address at which those clients reach the nodes. If it is empty, nothing is published.
  host: ""
  # One for the name servers, and one for each group. A group's replicas take the ports after its own.
  nodePorts: {namesrv: 30876, broker-a: 30900}

podMonitor:
  # Needs the Prometheus Operator.
  enabled: false
  labels: {}
alerts:
  # A PrometheusRule. Its rules cover all releases that a Prometheus scrapes.
  enabled: false
  # If empty, those of podMonitor.
  labels: {}
dashboards:
  # A ConfigMap with the label grafana_dashboard, for Grafana's sidecar.
  enabled: false

console:
  # On port 8082 of the Service RELEASE-console. It has HTTPS and a login if the brokers have TLS and users.
  enabled: true
  # Further names that browsers use, such as that of an Ingress.
  hosts: []

backup:
  # A cron schedule, such as "0 3 * * *", on which each broker group is copied and the copy verified.
  schedule: ""
  # The backups that each group keeps. The volume needs room for one more.
  keep: 3
  # The claim RELEASE-backup, which Helm, Argo CD and Flux never delete, or else your own.
  storage: {size: 100Gi, className: ""}
  existingClaim: ""

apply:
  # The file of docs/operate/apply.md, as a map or a text. Each install and upgrade applies it, without -prune.
  definitions:
  # A Secret whose keys the definitions name in passwordFile.
  passwordsSecret: ""

# Each role also takes nodeSelector, tolerations, podAnnotations, serviceAccountName, env, volumes
# and volumeMounts in the form of a pod's fields. "config" holds keys of
# docs/reference/configuration.md. "imageTag" replaces image.tag for one role, so that the roles
# can be upgraded in order.
namesrv:
  replicas: 2
  config: {}
  storage: {size: 1Gi, className: ""}
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 512Mi}

controller:
  # To change this in a running cluster, follow "Shrinking" in docs/deploy/kubernetes.md.
  replicas: 3
  config: {}
  storage: {size: 1Gi, className: ""}
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 512Mi}

broker:
  # Each brokerName gets a StatefulSet, a disruption budget, and a Service as its groupAddress.
  groups: [broker-a]
  # Any other value of `broker` for one group, such as {broker-b: {replicas: 2, storage: {size: 1Ti}}}.
  perGroup: {}
  replicas: 3
  config: {}
  # To change a size later, follow "Enlarging the volumes" in docs/deploy/kubernetes.md.
  storage: {size: 100Gi, className: ""}
  # Memory budgets follow the limit. Avoid a CPU limit: a throttled master misses heartbeats.
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 2Gi}

proxy:
  # gRPC clients need at least one. They connect to port 8081 of the Service RELEASE-proxy.
  replicas: 2
  serviceType: ClusterIP
  config: {}
  resources:
    requests: {cpu: 500m, memory: 256Mi}
    limits: {memory: 2Gi}

# Keep this 20 s above portKeeperMillis.
terminationGracePeriodSeconds: 60
