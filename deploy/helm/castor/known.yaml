# The values that the templates read. Any other is reported. Below `any`, the user chooses the names.
# values.yaml cannot serve for this: templates cannot read it, and --reuse-values hides its new parts.
global: any
strict: any
skipChecksInRevision: any
skipChecksFor: any
image: {repository: any, tag: any, pullPolicy: any, pullSecrets: any}
beside: any
clusterName: any
clusterDomain: any
antiAffinity: any
topologyKey: any
zones: {enabled: any, label: any}
open: any
tlsSecret: any
tlsMode: any
clusterSecret: any
clusterAuthMode: any
usersSecret: any
keySecret: any
certManager: {issuerRef: {name: any, kind: any, group: any}, hosts: any, merge: {all: any, certificate: any}}
outside: {host: any, nodePorts: any}
terminationGracePeriodSeconds: any
podMonitor: {enabled: any, labels: any, merge: {all: any, podMonitor: any}}
alerts: {enabled: any, labels: any, merge: {all: any, prometheusRule: any}}
dashboards: {enabled: any, merge: {all: any, config: any}}
hooks:
  merge: &pod {all: any, pod: any, container: any}
merge: *pod
secrets: {merge: {<<: *pod, job: any, serviceAccount: any, role: any, roleBinding: any}}
apply: {definitions: any, passwordsSecret: any, merge: {<<: *pod, config: any}}
console: {enabled: any, hosts: any, merge: {<<: *pod, deployment: any, service: any}}
backup:
  schedule: any
  keep: any
  existingClaim: any
  storage: &storage {size: any, className: any}
  merge: {<<: *pod, cronJob: any, job: any, claim: any}
proxy:
  <<: &role
    replicas: any
    config: any
    resources: {requests: any, limits: any, claims: any}
    imageTag: any
    nodeSelector: any
    tolerations: any
    podAnnotations: any
    serviceAccountName: any
    env: any
    volumes: any
    volumeMounts: any
  serviceType: any
  merge:
    <<: &server {<<: *pod, config: any, service: any, podDisruptionBudget: any}
    deployment: any
controller:
  <<: *role
  storage: *storage
  merge: &set {<<: *server, statefulSet: any, headlessService: any, claim: any}
namesrv:
  <<: *role
  storage: *storage
  merge: {<<: *set, outsideService: any}
# The templates add groups, and perGroup with these values for each listed group.
broker:
  <<: *role
  storage: *storage
  merge: {<<: *set, outsideService: any, serviceAccount: any, clusterRole: any, clusterRoleBinding: any}
