package conf

import (
	"errors"
	"fmt"
	"os"
)

// Broker is the configuration of mqbroker.
// Java: BrokerConfig, BrokerIdentity, MessageStoreConfig, NettyServerConfig and NettyClientConfig, one flat key space.
type Broker struct {
	Identity
	Topics
	Sending
	Consuming
	ColdReads
	Pop
	Transactions
	Timers
	Registration
	Discovery `scope:"process"`
	Replication
	MasterSlave
	Sites
	DLedger
	Store
	ColdStore
	Compaction
	Server      `scope:"process"`
	Connections `scope:"process"`
	Client
	TLS `scope:"process"`
	Auth
	Metrics `scope:"process"`
	LightQueues

	Leftovers
}

// Identity is the name and the addresses of a broker.
type Identity struct {
	// Name of the broker group. Empty: the host name.
	BrokerName string `conf:"brokerName" apply:"startup" scope:"process"`
	// Name of the cluster the broker registers under.
	BrokerClusterName string `conf:"brokerClusterName" default:"DefaultCluster" apply:"startup" scope:"process"`
	// 0 is the master, greater numbers are slaves. With brokerRole ASYNC_MASTER or SYNC_MASTER it is always 0; in
	// controller mode the controller assigns it and the value given here has no effect.
	BrokerId int64 `conf:"brokerId" default:"0" min:"-1" apply:"startup" scope:"process"`
	// Host name or IP address given to clients. Empty: the address of the default route. A change
	// at run time reaches routes at once, and message ids, controllers and peers after a restart.
	BrokerIP1 string `conf:"brokerIP1" form:"host" apply:"hot" scope:"process"`
	// Host name or IP address of the replication port. Empty: the address of the default route.
	BrokerIP2 string `conf:"brokerIP2" form:"host" apply:"restart" scope:"process"`
	// Address of a load balancer, Service or virtual IP in front of all replicas. Routes give it to
	// clients in place of the master's address. It needs Castor's name server.
	GroupAddress string `conf:"groupAddress" form:"addr" apply:"hot" scope:"process"`
	// groupAddress is a floating IP, which exactly one of the replicas' hosts must have. Any other
	// count raises an alert. castor server derives this from floatingIP.
	GroupAddressFloats bool `conf:"groupAddressFloats" default:"false" apply:"hot" scope:"process"`
	// In controller mode, move the master by a planned switch to the one replica whose host has the
	// IP of groupAddress. False on any replica turns this off for its broker group.
	MasterFollowsAddress bool `conf:"masterFollowsAddress" default:"true" apply:"hot" scope:"process"`
	// The broker's addresses in other networks, name=host:port separated by semicolons. A name server
	// gives each to the clients of its listener of that name (namedListeners).
	NamedAddresses string `conf:"namedAddresses" form:"named" apply:"hot" scope:"process"`
	// What groupAddress is for the clients of named listeners, name=host:port separated by semicolons.
	NamedGroupAddresses string `conf:"namedGroupAddresses" form:"named" apply:"hot" scope:"process"`
	// Port of the remoting server; 0 takes a free one. A change at run time reaches routes at once,
	// and the socket after a restart.
	ListenPort int32 `conf:"listenPort" default:"10911" min:"0" max:"65535" apply:"hot" scope:"process"`
	// Second remoting port, for clients with the VIP channel switched on, which always dial the broker's port minus two.
	// 0 means listenPort-2, -1 switches it off.
	FastListenPort int32 `conf:"fastListenPort" default:"0" min:"-1" max:"65535" apply:"restart" scope:"process"`
	// Name servers, host:port separated by semicolons.
	NamesrvAddr string `conf:"namesrvAddr" form:"addrs" apply:"hot" scope:"process"`
	// Installation directory. It does not have to exist.
	RocketmqHome string `conf:"rocketmqHome" apply:"deny" scope:"process"`
	// File to which run-time changes are saved. The option -c sets it.
	BrokerConfigPath string `conf:"brokerConfigPath" default:"~/store/config/broker.properties" apply:"deny" scope:"process"`
	// Settings that cannot be changed at run time, separated by semicolons. Paths never can.
	ConfigBlackList string `conf:"configBlackList" default:"configBlackList;brokerConfigPath" apply:"deny" scope:"process"`
	// Client permissions: 2 write, 4 read, 6 both, 0 none.
	BrokerPermission int32 `conf:"brokerPermission" default:"6" min:"0" max:"7" apply:"hot" scope:"group" harm:"rights,refuses,either"`
	// Region name that send responses carry for message traces.
	RegionId string `conf:"regionId" default:"DefaultRegion" apply:"hot" scope:"process"`
	// Ask producers, in send responses, to record message traces.
	TraceOn bool `conf:"traceOn" default:"true" apply:"hot" scope:"group" harm:"none"`
	// The watchdog kills a master or standby that hangs for this long, if other replicas can take
	// over. 0 switches the watchdog off.
	WatchdogTimeoutMillis int64 `conf:"watchdogTimeoutMillis" default:"1000" min:"0" max:"600000" unit:"ms" apply:"restart" scope:"process"`
	// How long the port keeper relays the clients of a broker that has ended to another replica. Keep it
	// above the clients' pollNameServerInterval. 0 switches the port keeper off.
	PortKeeperMillis int64 `conf:"portKeeperMillis" default:"40000" min:"0" max:"3600000" unit:"ms" apply:"restart" scope:"process"`
	// Whether mqbroker runs the broker as a child process in controller mode, so that the port keeper can
	// outlive the broker. AUTO does so as the main process of a systemd service or a container.
	SupervisorMode string `conf:"supervisorMode" default:"AUTO" enum:"AUTO,ON,OFF" apply:"restart" scope:"process"`
	// Set by mqbrokercontainer. Each connection has its own goroutine and the log is read without a
	// mapping, so that a slow disk does not delay the other brokers of the process.
	IsInBrokerContainer bool `conf:"isInBrokerContainer" default:"false" apply:"restart" scope:"process"`
}

// Topics are the rules for topics and groups.
type Topics struct {
	// Create a topic when a message for an unknown one arrives.
	AutoCreateTopicEnable bool `conf:"autoCreateTopicEnable" default:"true" apply:"hot" scope:"group"`
	// Maximum number of queues of an automatically created topic. It sets the size of TBW102,
	// except that a start with the default leaves an existing TBW102 unchanged.
	DefaultTopicQueueNums int32 `conf:"defaultTopicQueueNums" default:"8" min:"1" max:"65535" apply:"hot" scope:"group" harm:"lower"`
	// Create a consumer group when an unknown one asks for messages.
	AutoCreateSubscriptionGroup bool `conf:"autoCreateSubscriptionGroup" default:"true" apply:"hot" scope:"group"`
	// Allow reading and writing of the topic named like the cluster.
	ClusterTopicEnable bool `conf:"clusterTopicEnable" default:"true" apply:"restart" scope:"group"`
	// Allow reading and writing of the topic named like the broker.
	BrokerTopicEnable bool `conf:"brokerTopicEnable" default:"true" apply:"restart" scope:"group"`
	// Create the message trace topic at start.
	TraceTopicEnable bool `conf:"traceTopicEnable" default:"false" apply:"restart" scope:"group" harm:"false"`
	// Name of the message trace topic.
	MsgTraceTopicName string `conf:"msgTraceTopicName" default:"RMQ_SYS_TRACE_TOPIC" apply:"restart" scope:"group"`
	// Topics per second that a deletion by list removes. 0 or less: no limit.
	BatchDeleteTopicMaxRate string `conf:"batchDeleteTopicMaxRate" default:"10.0" form:"rate" apply:"hot" scope:"group"`
	// The same for consumer groups.
	BatchDeleteSubscriptionGroupMaxRate string `conf:"batchDeleteSubscriptionGroupMaxRate" default:"10.0" form:"rate" apply:"hot" scope:"group"`
	// Refuse administrative changes of system topics.
	ValidateSystemTopicWhenUpdateTopic bool `conf:"validateSystemTopicWhenUpdateTopic" default:"true" apply:"hot" scope:"group"`
	// Delete a topic's retry topics of pop consumers together with it.
	ClearRetryTopicWhenDeleteTopic bool `conf:"clearRetryTopicWhenDeleteTopic" default:"true" apply:"hot" scope:"group" harm:"true"`
	// Allow topics of message type MIXED.
	EnableMixedMessageType bool `conf:"enableMixedMessageType" default:"false" apply:"hot" scope:"group"`
}

// Sending are the rules and limits of the write path.
type Sending struct {
	// Answer SYSTEM_BUSY to requests that were queued for longer than their waitTimeMills* limit.
	BrokerFastFailureEnable bool `conf:"brokerFastFailureEnable" default:"true" apply:"hot" scope:"process"`
	// Maximum time that a pull is queued.
	WaitTimeMillsInPullQueue int64 `conf:"waitTimeMillsInPullQueue" default:"5000" min:"0" unit:"ms" apply:"hot" scope:"process"`
	// Maximum time that an administrative request is queued.
	WaitTimeMillsInAdminBrokerQueue int64 `conf:"waitTimeMillsInAdminBrokerQueue" default:"5000" min:"0" unit:"ms" apply:"hot" scope:"process"`
	// Maximum number of writes that await confirmation. Further sends get SYSTEM_BUSY.
	SendThreadPoolQueueCapacity int32 `conf:"sendThreadPoolQueueCapacity" default:"10000" min:"1" apply:"restart" scope:"process"`
	// Maximum number of queued pulls.
	PullThreadPoolQueueCapacity int32 `conf:"pullThreadPoolQueueCapacity" default:"100000" min:"1" apply:"restart" scope:"process"`
	// Only shown by brokerStatus: lite pulls count against pullThreadPoolQueueCapacity.
	LitePullThreadPoolQueueCapacity int32 `conf:"litePullThreadPoolQueueCapacity" default:"100000" min:"1" apply:"restart" scope:"process"`
	// Only shown by brokerStatus.
	AckThreadPoolQueueCapacity int32 `conf:"ackThreadPoolQueueCapacity" default:"100000" min:"1" apply:"restart" scope:"process"`
	// Maximum number of queued message queries.
	QueryThreadPoolQueueCapacity int32 `conf:"queryThreadPoolQueueCapacity" default:"20000" min:"1" apply:"restart" scope:"process"`
	// Only shown by brokerStatus.
	EndTransactionPoolQueueCapacity int32 `conf:"endTransactionPoolQueueCapacity" default:"100000" min:"1" apply:"restart" scope:"process"`
	// Maximum number of queued administrative requests.
	AdminBrokerThreadPoolQueueCapacity int32 `conf:"adminBrokerThreadPoolQueueCapacity" default:"10000" min:"1" apply:"restart" scope:"process"`
	// Sends before this time (milliseconds since 1970) are refused; 0 refuses none.
	StartAcceptSendRequestTimeStamp int64 `conf:"startAcceptSendRequestTimeStamp" default:"0" min:"0" unit:"ms" apply:"hot" scope:"group"`
	// Also store the replies of request-reply messaging in the reply topic.
	StoreReplyMessageEnable bool `conf:"storeReplyMessageEnable" default:"true" apply:"hot" scope:"group" harm:"false"`
	// Keep a table of connected producers.
	EnableRegisterProducer bool `conf:"enableRegisterProducer" default:"true" apply:"hot" scope:"group" harm:"false"`
}

// Consuming are the rules and limits of pull and pop consumers.
type Consuming struct {
	// Hold an empty pull until a message arrives or its timeout expires.
	LongPollingEnable bool `conf:"longPollingEnable" default:"true" apply:"hot" scope:"group" harm:"false"`
	// Time for which an empty pull is held when longPollingEnable is false.
	ShortPollingTimeMills int64 `conf:"shortPollingTimeMills" default:"1000" min:"1" unit:"ms" apply:"hot" scope:"group" harm:"none"`
	// Accept subscriptions by SQL92 expression on message properties.
	EnablePropertyFilter bool `conf:"enablePropertyFilter" default:"false" apply:"hot" scope:"group" harm:"false,refuses"`
	// Filter retry messages by the expression too.
	FilterSupportRetry bool `conf:"filterSupportRetry" default:"false" apply:"hot" scope:"group"`
	// Refuse pull consumers. Push consumers are not affected.
	RejectPullConsumerEnable bool `conf:"rejectPullConsumerEnable" default:"false" apply:"hot" scope:"group" harm:"true,refuses"`
	// Accept lite pull requests.
	LitePullMessageEnable bool `conf:"litePullMessageEnable" default:"true" apply:"hot" scope:"group" harm:"false,refuses"`
	// How long an order lock lasts without a renewal, in ms. Clients renew every 20 s, and rely on a grant for 30 s.
	LockMaxLiveTime int64 `conf:"lockMaxLiveTime" default:"60000" min:"1000" max:"3600000" unit:"ms" apply:"hot" scope:"group"`
	// Grant no order lock on an acting master, or on a master that has too few replicas in sync.
	LockInStrictMode bool `conf:"lockInStrictMode" default:"true" apply:"hot" scope:"group"`
	// Let CONSUME_FROM_LAST_OFFSET start a new consumer group at the end of each queue, even if its
	// messages are recent.
	StartNewGroupsAtEnd bool `conf:"startNewGroupsAtEnd" default:"false" apply:"hot" scope:"group"`
	// Notify the members of a consumer group when one joins or leaves.
	NotifyConsumerIdsChangedEnable bool `conf:"notifyConsumerIdsChangedEnable" default:"true" apply:"hot" scope:"group" harm:"false"`
	// Reset offsets in the broker instead of asking the clients to do it.
	UseServerSideResetOffset bool `conf:"useServerSideResetOffset" default:"true" apply:"hot" scope:"group"`
	// Remember offsets of broadcast consumers that come through a proxy.
	EnableBroadcastOffsetStore bool `conf:"enableBroadcastOffsetStore" default:"true" apply:"hot" scope:"group" harm:"false"`
	// Time after which the broadcast offset of a disconnected client expires.
	BroadcastOffsetExpireSecond int64 `conf:"broadcastOffsetExpireSecond" default:"120" min:"1" unit:"s" apply:"hot" scope:"group" harm:"lower"`
	// Time after which an unused broadcast offset expires even if its client is connected.
	BroadcastOffsetExpireMaxSecond int64 `conf:"broadcastOffsetExpireMaxSecond" default:"300" min:"1" unit:"s" apply:"hot" scope:"group" harm:"lower"`
	// Close a client's connection that has sent no heartbeat for this long.
	ChannelExpiredTimeout int64 `conf:"channelExpiredTimeout" default:"120000" min:"1000" unit:"ms" apply:"hot" scope:"group" harm:"lower"`
	// Let the broker assign queues to consumers that ask for it.
	ServerLoadBalancerEnable bool `conf:"serverLoadBalancerEnable" default:"true" apply:"hot" scope:"group" harm:"false"`
	// Request mode of consumer groups that setConsumeMode has not configured.
	DefaultMessageRequestMode string `conf:"defaultMessageRequestMode" default:"PULL" enum:"PULL,POP" apply:"hot" scope:"group"`
}

// Transactions are the rules of transactional messages.
type Transactions struct {
	// Refuse new transactions. Open ones can still end.
	RejectTransactionMessage bool `conf:"rejectTransactionMessage" default:"false" apply:"hot" scope:"group" harm:"true,refuses"`
	// Age from which an undecided transaction is checked with its producer group.
	TransactionTimeOut int64 `conf:"transactionTimeOut" default:"6000" min:"0" unit:"ms" apply:"hot" scope:"group"`
	// Time between two rounds of checks.
	TransactionCheckInterval int64 `conf:"transactionCheckInterval" default:"30000" min:"1" unit:"ms" apply:"hot" scope:"group" harm:"lower,discards,either"`
	// Number of checks after which an undecided transaction is discarded.
	TransactionCheckMax int32 `conf:"transactionCheckMax" default:"15" min:"0" apply:"hot" scope:"group" harm:"lower,discards"`
	// Refuse new transactions while this many are open. As many discarded ones can be resumed.
	TransactionMaxOpen int32 `conf:"transactionMaxOpen" default:"100000" min:"1" apply:"hot" scope:"group" harm:"lower,refuses"`
}

// Registration is how a broker announces itself to name servers.
type Registration struct {
	// Interval between full registrations. It is clamped to between 10000 and 60000.
	RegisterNameServerPeriod int32 `conf:"registerNameServerPeriod" default:"30000" min:"1000" unit:"ms" apply:"restart" scope:"process"`
	// Longest time a registration may take.
	RegisterBrokerTimeoutMills int32 `conf:"registerBrokerTimeoutMills" default:"24000" min:"100" unit:"ms" apply:"hot" scope:"process"`
	// Compress the topic table of a registration.
	CompressedRegister bool `conf:"compressedRegister" default:"false" apply:"hot" scope:"process"`
	// Never register a part of the topics with Apache's name server. Set it if that has
	// deleteTopicWithBrokerRegistration, with which it would drop the routes of the others.
	EnableSingleTopicRegister bool `conf:"enableSingleTopicRegister" default:"false" apply:"hot" scope:"process"`
	// Time between two heartbeats to the name servers.
	BrokerHeartbeatInterval int32 `conf:"brokerHeartbeatInterval" default:"1000" min:"100" unit:"ms" apply:"restart" scope:"process"`
	// Name servers drop the broker after this time without a heartbeat.
	BrokerNotActiveTimeoutMillis int64 `conf:"brokerNotActiveTimeoutMillis" default:"10000" min:"100" unit:"ms" apply:"restart" scope:"process"`
	// Longest time a heartbeat may take.
	SendHeartbeatTimeoutMillis int32 `conf:"sendHeartbeatTimeoutMillis" default:"1000" min:"1" unit:"ms" apply:"restart" scope:"process"`
	// Add a second broker name with one write queue to routes, so that a producer's retry reaches
	// another replica. The extra queue changes the queue that a sharding key maps to.
	StandbyRoute bool `conf:"standbyRoute" default:"false" apply:"restart" scope:"group"`
}

func (*Broker) classes() classes {
	return classes{
		listed:   []string{"BrokerConfig", "MessageStoreConfig", "NettyServerConfig", "NettyClientConfig"},
		accepted: []string{"AuthConfig", "System", "Removed", "Since5.5.1"},
	}
}

func (b *Broker) configFile() *string { return &b.BrokerConfigPath }

// complete follows BrokerStartup and MessageStoreConfig, which fill the same values while they start.
func (b *Broker) complete(_ string, r *Report) {
	b.completeDLedger(r)
	if b.BrokerName == "" {
		b.BrokerName = hostName()
	}
	if b.BrokerIP1 == "" || b.BrokerIP2 == "" {
		addr := localAddress()
		if b.BrokerIP1 == "" {
			b.BrokerIP1 = addr
			r.adjusted("brokerIP1", addr, "not given: clients are told the address of the default route")
		}
		if b.BrokerIP2 == "" {
			b.BrokerIP2 = addr
		}
	}
	if b.HaListenPort <= 0 && b.ListenPort > 0 {
		b.HaListenPort = b.ListenPort + 1
	}
	if b.FastListenPort == 0 && b.ListenPort > 2 {
		b.FastListenPort = b.ListenPort - 2
	}
	if !b.EnableControllerMode && b.BrokerRole != "SLAVE" && b.BrokerId != 0 {
		r.adjusted("brokerId", "0", fmt.Sprintf("%d was given, but a master's id is 0 without controller mode", b.BrokerId))
		b.BrokerId = 0
	}
	b.avoidQuorumPort(r)
	b.completePaths()
	b.reportColdStore(r)
	reportFrame(r, b.FrameMaxLength, b.MaxMessageSize)
}

func (b *Broker) check() error {
	if err := b.checkDLedger(); err != nil { // The checks below would name derived keys.
		return err
	}
	errs := []error{checkHost("brokerIP1", b.BrokerIP1), b.checkAuthClasses()}
	if b.EnableControllerMode {
		errs = append(errs, checkHost("brokerIP2", b.BrokerIP2))
	}
	errs = append(errs, b.checkFixedRoles(), b.checkSites())
	if b.EnableControllerMode && b.ControllerAddr == "" {
		errs = append(errs, errors.New("controllerAddr: enableControllerMode=true needs the controllers' addresses"))
	}
	errs = append(errs, b.checkCommitLogDirs(), b.checkColdStore())
	return errors.Join(errs...)
}

func hostName() string {
	if name, err := os.Hostname(); err == nil && name != "" {
		return name
	}
	return "DEFAULT_BROKER"
}
