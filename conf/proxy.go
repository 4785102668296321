package conf

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"unicode/utf8"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
)

// Proxy is the configuration of mqproxy. Its file is JSON. Java: ProxyConfig.
type Proxy struct {
	ProxyServer
	Connections
	ProxyMessaging
	TLS
	Auth
	Metrics
	Leftovers

	file string
	// These are set if the keys were given, even with their defaults.
	sizeGiven, delayGiven bool
}

// ProxyServer are the keys of a proxy's ports and of its connections to the cluster.
type ProxyServer struct {
	// LOCAL also runs a broker in the process.
	ProxyMode string `conf:"proxyMode" default:"CLUSTER" enum:"CLUSTER,LOCAL" apply:"restart"`
	// In local mode, the broker's file. Empty: conf/broker.conf in rocketmqHome, if it exists.
	BrokerConfigPath string `conf:"brokerConfigPath" apply:"restart"`
	// Installation directory.
	RocketmqHome string `conf:"rocketmqHome" apply:"restart"`
	// The switch of Apache's earlier proxies. It means aclEnable, but is ignored beside authenticationEnabled.
	EnableACL bool `conf:"enableACL" default:"false" apply:"deny"`
	// Sign the requests of gRPC clients with conf/tools.yml, if the proxy has no access control.
	SignWithToolsFile bool `conf:"enableAclRpcHookForClusterMode" default:"false" apply:"deny"`
	// Name servers, separated by semicolons.
	NamesrvAddr string `conf:"namesrvAddr" form:"addrs" apply:"restart"`
	// Host or host:port of an address server, whose list replaces namesrvAddr. The port is 8080 by default.
	NamesrvDomain string `conf:"namesrvDomain" apply:"restart"`
	// The address server has the list at /rocketmq/ followed by this name. Empty: nsaddr.
	NamesrvDomainSubgroup string `conf:"namesrvDomainSubgroup" apply:"restart"`
	// Controllers to watch for elections. Empty: those that each broker is configured with.
	ControllerAddr string `conf:"controllerAddr" form:"addrs" apply:"restart"`
	// The cluster that serves requests which name neither a broker nor a topic.
	RocketMQClusterName string `conf:"rocketMQClusterName" default:"DefaultCluster" apply:"restart"`
	// The label cluster of metrics.
	ProxyClusterName string `conf:"proxyClusterName" default:"DefaultCluster" apply:"restart"`
	// The name in the status, and the label node_id of metrics. Each proxy needs its own. Empty: the host name.
	ProxyName string `conf:"proxyName" apply:"restart"`
	// Address of both ports.
	BindAddress string `conf:"bindAddress" default:"0.0.0.0" form:"host" apply:"restart"`
	// Port for gRPC and remoting clients; 0 takes a free one.
	GrpcServerPort int32 `conf:"grpcServerPort" default:"8081" min:"0" max:"65535" apply:"restart"`
	// A second port for both protocols; -1 opens none.
	RemotingListenPort int32 `conf:"remotingListenPort" default:"8080" min:"-1" max:"65535" apply:"restart"`
	// Host or host:port in the routes of remoting clients. Empty: the connection's local address.
	RemotingAccessAddr string `conf:"remotingAccessAddr" apply:"restart"`
	// Without tlsCertPath, use a self-signed certificate instead of conf/tls/rocketmq.crt.
	SelfSigned bool `conf:"tlsTestModeEnable" default:"true" apply:"restart"`
	// File of the certificate chain, PEM.
	CertPath string `conf:"tlsCertPath" apply:"restart"`
	// File of its private key, PEM.
	KeyPath string `conf:"tlsKeyPath" apply:"restart"`
	// Password of that file.
	KeyPassword string `conf:"tlsKeyPassword" apply:"restart"`
	// Largest remoting frame, as -Dcom.rocketmq.remoting.frameMaxLength sets it. A larger maxMessageSize raises it.
	FrameMaxLength int32 `conf:"frameMaxLength" default:"16777216" min:"1048576" unit:"B" apply:"restart"`
	// Largest gRPC request. The default follows a larger maxMessageSize.
	MaxRequestSize int32 `conf:"grpcMaxInboundMessageSize" default:"16777216" min:"1024" unit:"B" apply:"restart" harm:"lower,refuses"`
	// Most gRPC calls in progress. An idle consumer has two or more.
	MaxCalls int32 `conf:"grpcMaxConcurrentCalls" default:"50000" min:"1" apply:"restart" harm:"lower,refuses"`
	// Memory for each of: partly received requests, requests in progress, and unread deliveries. The
	// default falls to a sixteenth of the memory limit, but holds two of the largest messages.
	BufferBytes int64 `conf:"proxyBufferBytes" default:"134217728" min:"65536" unit:"B" apply:"restart"`
}

// ProxyMessaging are the keys of the gRPC messaging service.
type ProxyMessaging struct {
	// Largest message body. Unless it is set, the proxy follows the brokers' maxMessageSize.
	MaxMessageSize int32 `conf:"maxMessageSize" default:"4194304" min:"1" max:"134217728" unit:"B" apply:"restart" harm:"lower,refuses"`
	// Follow the brokers even if maxMessageSize is set, which then only sizes the proxy's buffers.
	FollowBrokerMessageSize bool `conf:"followBrokerMessageSize" default:"false" apply:"restart"`
	// Largest sum of a message's user properties, tag and keys.
	MaxUserPropertySize int32 `conf:"maxUserPropertySize" default:"16384" min:"0" unit:"B" apply:"restart" harm:"lower,refuses"`
	// Most user properties of a message.
	UserPropertyMaxNum int32 `conf:"userPropertyMaxNum" default:"128" min:"0" apply:"restart" harm:"lower,refuses"`
	// A message group must be shorter than this; 0 sets no limit.
	MaxMessageGroupSize int32 `conf:"maxMessageGroupSize" default:"64" unit:"B" apply:"restart" harm:"lower,refuses"`
	// Longest delay of a message; 0 leaves the limit to the broker. Unless it is set, the proxy follows
	// the brokers' timerMaxDelaySec.
	MaxDelayMs int64 `conf:"maxDelayTimeMills" default:"86400000" unit:"ms" apply:"restart" harm:"lower,refuses"`
	// Longest time that a producer may set before a transaction's first check; 0 sets no limit.
	MaxRecoverySeconds int64 `conf:"maxTransactionRecoverySecond" default:"3600" unit:"s" apply:"restart"`
	// Refuse gRPC messages whose type differs from the topic's message.type.
	CheckMessageType bool `conf:"enableTopicMessageTypeCheck" default:"true" apply:"restart"`
	// Invisible time of a push consumer's messages, and of each renewal.
	DefaultInvisibleMs int32 `conf:"defaultInvisibleTimeMills" default:"60000" min:"1000" unit:"ms" apply:"restart"`
	// Shortest invisible time of a receive.
	MinInvisibleMs int64 `conf:"minInvisibleTimeMillsForRecv" default:"10000" min:"0" unit:"ms" apply:"restart"`
	// Longest invisible time; 0 leaves the limit to the broker.
	MaxInvisibleMs int64 `conf:"maxInvisibleTimeMills" default:"43200000" unit:"ms" apply:"restart" harm:"lower,refuses"`
	// Keep messages invisible while a push consumer processes them.
	AutoRenew bool `conf:"enableProxyAutoRenew" default:"true" apply:"restart"`
	// Stop renewing a message after this time.
	RenewMaxMs int64 `conf:"renewMaxTimeMillis" default:"10800000" min:"0" unit:"ms" apply:"restart"`
	// Shortest long poll, in milliseconds.
	MinPollMs int32 `conf:"grpcClientConsumerMinLongPollingTimeoutMillis" default:"5000" min:"0" unit:"ms" apply:"restart"`
	// Longest long poll, and that of push consumers, in milliseconds.
	MaxPollMs int32 `conf:"grpcClientConsumerMaxLongPollingTimeoutMillis" default:"20000" min:"100" unit:"ms" apply:"restart"`
	// Number of messages that push consumers ask for.
	PollBatchSize int32 `conf:"grpcClientConsumerLongPollingBatchSize" default:"32" min:"1" apply:"restart"`
	// Longest name of a lite topic.
	MaxLiteTopicSize int32 `conf:"maxLiteTopicSize" default:"64" min:"1" max:"255" unit:"B" apply:"restart" harm:"lower,refuses"`
	// A lite push consumer with more unacknowledged messages than this gets no others.
	MaxLiteRenewals int32 `conf:"maxLiteRenewNumPerChannel" default:"100" min:"0" apply:"restart"`
	// Most requests in a second with which the clients of one user subscribe to lite topics.
	MaxLiteSubscribeRate int32 `conf:"maxSyncLiteSubscriptionRate" default:"5000" min:"1" apply:"restart"`
	// Topic for traces of gRPC clients' messages. Tools look in RMQ_SYS_TRACE_TOPIC. Empty: no traces.
	GrpcTraceTopic string `conf:"grpcTraceTopic" apply:"restart"`
	// With on, clients send their own metrics to metricCollectorAddress.
	MetricCollectorMode string `conf:"metricCollectorMode" default:"off" enum:"off,on,proxy" apply:"restart"`
	// The host:port of an OTLP collector.
	MetricCollectorAddress string `conf:"metricCollectorAddress" form:"addrs" apply:"restart"`
}

func (*Proxy) classes() classes {
	return classes{accepted: []string{"AuthConfig", "ProxyConfig", "System"}}
}

func (p *Proxy) configFile() *string { return &p.file }

// complete translates the proxy's own keys of TLS and access control to those that all servers share.
func (p *Proxy) complete(_ string, r *Report) {
	p.completeSizes(r)
	if p.EnableACL {
		p.AclEnable = p.AclEnable || !p.AuthenticationEnabled
		r.adjusted("enableACL", "true", "read as aclEnable, unless the proxy or its broker has authenticationEnabled")
	}
	if p.MetricCollectorMode == "proxy" {
		r.add(Finding{Kind: NotSupported, Key: "metricCollectorMode", Value: "proxy",
			Detail: "the proxy collects no metrics, so the clients' exports fail; use on with metricCollectorAddress"})
	}
	if err := schema.CheckTraceTopic(p.GrpcTraceTopic); err != nil {
		r.add(Finding{Suspicious, cmp.Or(p.file, "environment"), 0, "grpcTraceTopic", p.GrpcTraceTopic, err.Error()})
	}
	if p.ProxyName == "" {
		p.ProxyName, _ = os.Hostname() // The label may stay empty.
	}
	lacksCertificate := !p.SelfSigned && p.TLSServerCertPath == "" && p.TLSServerMode != "disabled"
	if p.CertPath != "" || lacksCertificate {
		dir := filepath.Join(p.RocketmqHome, "conf", "tls")
		if !exists(dir) { // Without rocketmqHome, that was the working directory's, which releases have read.
			dir = filepath.Join(vfs.Home(p.RocketmqHome), "conf", "tls")
		}
		p.TLSServerCertPath = cmp.Or(p.CertPath, filepath.Join(dir, "rocketmq.crt"))
		p.TLSServerKeyPath = cmp.Or(p.KeyPath, filepath.Join(dir, "rocketmq.key"))
		p.TLSServerKeyPassword = p.KeyPassword
	}
	if p.SelfSigned && p.TLSServerMode == "enforcing" && p.TLSServerNeedClientAuth == "none" {
		p.TLSTestModeEnable = true
	}
}

func (p *Proxy) check() error {
	if p.MetricCollectorMode == "on" && p.MetricCollectorAddress == "" {
		return errors.New("metricCollectorMode=on needs metricCollectorAddress")
	}
	return p.checkAuthClasses()
}

// jsonValue is the text of a JSON value, without the quotes of a string.
type jsonValue string

// UnmarshalFastJSON implements fastjson.Unmarshaler.
func (v *jsonValue) UnmarshalFastJSON(raw []byte) error {
	if raw[0] == '"' || raw[0] == '\'' {
		return fastjson.Unmarshal(raw, (*string)(v))
	}
	*v = jsonValue(raw)
	return nil
}

// jsonFile sets the keys of a file that holds one JSON object. A null leaves the default.
func (l *loader) jsonFile(path string, text []byte) error {
	if !utf8.Valid(text) {
		return fmt.Errorf("%s is not UTF-8; save it so", path)
	}
	var members map[string]*jsonValue
	if err := fastjson.Unmarshal(text, &members); err != nil {
		return fmt.Errorf("%s is not a JSON object: %w", path, err)
	}
	for _, key := range slices.Sorted(maps.Keys(members)) {
		switch value := members[key]; {
		case value == nil:
		case key == "useEndpointPortFromRequest" && *value == "true":
		case key == "nameSrvAddr": // The right spelling sorts after this one, and so overrides it.
			l.report.add(Finding{Adjusted, path, 0, key, string(*value), "read as namesrvAddr"})
			l.set(path, 0, "namesrvAddr", string(*value))
		default:
			l.set(path, 0, key, string(*value))
		}
	}
	return nil
}
