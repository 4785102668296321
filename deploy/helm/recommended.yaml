# The chart's default cluster, but with Secrets of your own.
# docs/deploy/kubernetes.md creates them, and castor/values.yaml explains all values.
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
