package conf

// Container is the configuration of mqbrokercontainer. Java: BrokerContainerConfig.
type Container struct {
	Hosting
	Discovery
	Server
	TLS
	Metrics
}

// Hosting are the keys of the container itself.
type Hosting struct {
	// Port for addBroker and removeBroker, which are also served two ports below;
	// 0 takes a free one.
	ListenPort int32 `conf:"listenPort" default:"10811" min:"0" max:"65535" apply:"restart"`
	// Name servers of all brokers in the container. Empty: each broker uses those of its own file.
	NamesrvAddr string `conf:"namesrvAddr" form:"addrs" apply:"restart"`
	// Files of the brokers to start, separated by colons.
	BrokerConfigPaths string `conf:"brokerConfigPaths" apply:"deny"`
	// Directory whose files addBroker may start, in addition to those of brokerConfigPaths.
	BrokerConfigDirPath string `conf:"brokerConfigDirPath" apply:"deny"`
	// Installation directory. Nothing has to exist there.
	RocketmqHome string `conf:"rocketmqHome" apply:"deny"`
	// The properties file that run-time changes are written to: the one given with -c.
	ConfigStorePath string `conf:"configStorePath" apply:"deny"`
	// Settings that a run-time change may not name, separated by semicolons. Paths are always
	// refused.
	ConfigBlackList string `conf:"configBlackList" default:"configBlackList;brokerConfigPaths" apply:"deny"`
}

// BrokerFiles returns the entries of brokerConfigPaths.
func (c *Container) BrokerFiles() []string { return split(c.BrokerConfigPaths, ":") }

func (*Container) classes() classes {
	return classes{
		listed:   []string{"BrokerContainerConfig", "NettyServerConfig", "NettyClientConfig"},
		accepted: []string{"System", "Removed"},
	}
}

func (c *Container) configFile() *string { return &c.ConfigStorePath }

func (*Container) complete(string, *Report) {}

func (*Container) check() error { return nil }
