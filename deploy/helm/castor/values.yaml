image:
  # Required: the repository to which you pushed the image of Castor's Dockerfile.
  repository: ""
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []

clusterName: DefaultCluster
clusterDomain: cluster.local

# "required" keeps the pods of each set apart, and so needs three nodes. "preferred" fits on one.
antiAffinity: required
topologyKey: kubernetes.io/hostname

# These name Secrets that exist in the release's namespace. See docs/deploy/containers.md.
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

# Serves remoting clients outside Kubernetes through node ports. See docs/deploy/containers.md.
outside:
  # The name or address at which those clients reach the nodes. If it is empty, nothing is published.
  host: ""
  # One for the name servers, and one for each group. A group's replicas take the ports after its own.
  nodePorts: {namesrv: 30876, broker-a: 30900}

podMonitor:
  # Needs the Prometheus Operator.
  enabled: false
  labels: {}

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
  # To change this in a running cluster, follow docs/operate/maintenance.md.
  replicas: 3
  config: {}
  storage: {size: 1Gi, className: ""}
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 512Mi}

broker:
  # Each brokerName gets a StatefulSet, a disruption budget, and a Service as its groupAddress.
  groups: [broker-a]
  replicas: 3
  config: {}
  # To change a size later, follow "Enlarging the volumes" in docs/deploy/containers.md.
  storage: {size: 100Gi, className: ""}
  # Memory budgets follow the limit. Avoid a CPU limit: a throttled master misses heartbeats.
  resources:
    requests: {cpu: "1", memory: 2Gi}
    limits: {memory: 2Gi}

proxy:
  # gRPC clients need at least one. They connect to port 8081 of the Service RELEASE-proxy.
  replicas: 0
  serviceType: ClusterIP
  config: {}
  resources:
    requests: {cpu: 500m, memory: 256Mi}
    limits: {memory: 2Gi}

# Keep this 20 s above portKeeperMillis.
terminationGracePeriodSeconds: 60
