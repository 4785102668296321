package conf

// Server are the keys of a remoting server, the same in every process. Java: NettyServerConfig.
type Server struct {
	// Address the server listens on.
	BindAddress string `conf:"bindAddress" default:"0.0.0.0" form:"host" apply:"restart"`
	// Close connections that have been silent for this long.
	ServerChannelMaxIdleTimeSeconds int32 `conf:"serverChannelMaxIdleTimeSeconds" default:"120" min:"1" unit:"s" apply:"restart"`
	// Send buffer of a connection; 0 leaves it to the kernel.
	ServerSocketSndBufSize int32 `conf:"serverSocketSndBufSize" default:"0" min:"0" unit:"B" apply:"restart"`
	// Receive buffer of a connection; 0 leaves it to the kernel.
	ServerSocketRcvBufSize int32 `conf:"serverSocketRcvBufSize" default:"0" min:"0" unit:"B" apply:"restart"`
}

// Connections are the keys of the connections that a broker or a proxy accepts from clients.
type Connections struct {
	// Most connections of clients, for each protocol. With 0, the memory and the limit of open files decide.
	MaxConnections int32 `conf:"maxConnections" default:"0" min:"0" apply:"restart"`
}

// Client are the keys of outgoing connections. Java: NettyClientConfig.
type Client struct {
}

// TLS are the keys of encrypted connections. Java: TlsSystemConfig; there they are system properties, here they stand in
// the component's file.
type TLS struct {
	// TLS on incoming connections: permissive accepts TLS and plain text on one port, and enforcing
	// only TLS.
	TLSServerMode string `conf:"tls.server.mode" default:"permissive" enum:"disabled,permissive,enforcing" apply:"restart"`
	// Without a certificate, use a self-signed one in enforcing mode too.
	TLSTestModeEnable bool `conf:"tls.test.mode.enable" default:"false" apply:"restart"`
	// File of the server's private key, PEM.
	TLSServerKeyPath string `conf:"tls.server.keyPath" apply:"deny"`
	// Password of the private key.
	TLSServerKeyPassword string `conf:"tls.server.keyPassword" apply:"restart"`
	// File of the server's certificate chain, PEM.
	TLSServerCertPath string `conf:"tls.server.certPath" apply:"deny"`
	// Whether clients must show a certificate.
	TLSServerNeedClientAuth string `conf:"tls.server.need.client.auth" default:"none" enum:"none,optional,require" apply:"restart"`
	// Check clients' certificates even without tls.server.trustCertPath, by the system's authorities.
	TLSServerAuthClient bool `conf:"tls.server.authClient" default:"false" apply:"restart"`
	// File of the authorities that sign clients' certificates, PEM. It turns on their check.
	TLSServerTrustCertPath string `conf:"tls.server.trustCertPath" apply:"deny"`
	// Encrypt outgoing connections.
	TLSEnable bool `conf:"tls.enable" default:"false" apply:"restart"`
	// File of the private key for outgoing connections, PEM.
	TLSClientKeyPath string `conf:"tls.client.keyPath" apply:"deny"`
	// Password of the private key.
	TLSClientKeyPassword string `conf:"tls.client.keyPassword" apply:"restart"`
	// File of the certificate chain for outgoing connections, PEM.
	TLSClientCertPath string `conf:"tls.client.certPath" apply:"deny"`
	// Check servers' certificates even without tls.client.trustCertPath, by the system's authorities.
	TLSClientAuthServer bool `conf:"tls.client.authServer" default:"false" apply:"restart"`
	// File of the authorities that sign servers' certificates, PEM. It turns on their check.
	TLSClientTrustCertPath string `conf:"tls.client.trustCertPath" apply:"deny"`
	// File of the secrets by which servers prove membership, one per line. The first is presented.
	ClusterSecretFile string `conf:"clusterSecretFile" apply:"deny"`
	// File of the authorities whose client certificates prove membership, PEM.
	ClusterTrustCertPath string `conf:"clusterTrustCertPath" apply:"deny"`
	// With either file or with users, permissive also works with servers that prove nothing, for a rolling change.
	// inbound is enforcing, except that the name servers, and the servers that a tool calls, may be Apache's.
	ClusterAuthMode string `conf:"clusterAuthMode" default:"enforcing" enum:"permissive,inbound,enforcing" apply:"deny"`
	// IP addresses and CIDR blocks that may send a PROXY header, separated by commas.
	TrustedProxyAddresses string `conf:"trustedProxyAddresses" apply:"deny"`
}

// Metrics are the keys of the metrics exporter, the same in every process.
type Metrics struct {
	// Where metrics go: PROM serves them over HTTP, OTLP_GRPC pushes them, LOG logs them.
	MetricsExporterType string `conf:"metricsExporterType" default:"DISABLE" enum:"DISABLE|0,OTLP_GRPC|1,PROM|2,LOG|3" apply:"restart"`
	// With PROM, the port of /metrics, /livez and /readyz; 0 takes a free one.
	MetricsPromExporterPort int32 `conf:"metricsPromExporterPort" default:"5557" min:"0" max:"65535" apply:"restart"`
	// Address of the exporter. Empty: bindAddress.
	MetricsPromExporterHost string `conf:"metricsPromExporterHost" form:"host" apply:"restart"`
	// Labels added to every series, name:value separated by commas.
	MetricsLabel string `conf:"metricsLabel" form:"labels" apply:"restart"`
	// With OTLP_GRPC, the collector: http://host:port, or for TLS https://host:port or host:port.
	MetricsGrpcExporterTarget string `conf:"metricsGrpcExporterTarget" apply:"restart"`
	// Headers of each push, name:value separated by commas.
	MetricsGrpcExporterHeader string `conf:"metricsGrpcExporterHeader" apply:"restart"`
	// Timeout of a request to the collector.
	MetricGrpcExporterTimeOutInMills int64 `conf:"metricGrpcExporterTimeOutInMills" default:"3000" unit:"ms" apply:"restart"`
	// Time between two pushes to the collector.
	MetricGrpcExporterIntervalInMills int64 `conf:"metricGrpcExporterIntervalInMills" default:"60000" unit:"ms" apply:"restart"`
	// With LOG, the time between two reports.
	MetricLoggingExporterIntervalInMills int64 `conf:"metricLoggingExporterIntervalInMills" default:"10000" unit:"ms" apply:"restart"`
	// With OTLP_GRPC and LOG, report the increase of counters and histograms instead of the total.
	MetricsInDelta bool `conf:"metricsInDelta" default:"false" apply:"restart"`
	// A broker also exports the metrics of rocketmq-exporter.
	MetricsExporterCompat bool `conf:"metricsExporterCompat" default:"false" apply:"hot"`
	// A port on bindAddress for /livez and /readyz, with any metricsExporterType; 0 opens none.
	HealthPort int32 `conf:"healthPort" default:"0" min:"0" max:"65535" apply:"restart"`
}
