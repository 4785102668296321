# Values for a cluster that takes only TLS, members and users. docs/deploy/kubernetes.md creates the Secrets.
tlsSecret: mq-tls
tlsMode: enforcing
clusterSecret: mq-cluster
clusterAuthMode: enforcing
usersSecret: mq-users
broker:
  config: {authenticationEnabled: true, authorizationEnabled: true}
proxy:
  config: {authenticationEnabled: true, authorizationEnabled: true}
