# The recommended cluster: TLS, members and users only, with gRPC, the console and zones.
# docs/deploy/kubernetes.md creates the Secrets, and castor/values.yaml explains all values.
strict: true
tlsSecret: mq-tls
clusterSecret: mq-cluster
usersSecret: mq-users
zones: {enabled: true}
proxy: {replicas: 2}
console: {enabled: true}

# certManager: {issuerRef: {name: company, kind: ClusterIssuer}}
# backup: {schedule: "0 3 * * *", storage: {size: 400Gi}}
# podMonitor: {enabled: true}
# alerts: {enabled: true}
# dashboards: {enabled: true}
