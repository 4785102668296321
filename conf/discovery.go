package conf

// Discovery are the keys with which a broker finds its name servers.
type Discovery struct {
	// Use every IP address of each name in namesrvAddr as a name server.
	FetchNameSrvAddrByDnsLookup bool `conf:"fetchNameSrvAddrByDnsLookup" default:"false" apply:"restart"`
	// While namesrvAddr is empty, ask the address server for the name servers.
	FetchNamesrvAddrByAddressServer bool `conf:"fetchNamesrvAddrByAddressServer" default:"false" apply:"restart"`
	// Time between two lookups, in DNS or at the address server.
	FetchNamesrvAddrInterval int64 `conf:"fetchNamesrvAddrInterval" default:"10000" min:"1" unit:"ms" apply:"restart"`
	// Host or host:port of the address server. The port is 8080 by default.
	RmqAddressServerDomain string `conf:"rmqAddressServerDomain" default:"jmenv.tbsite.net" apply:"restart"`
	// The address server has the list at /rocketmq/ followed by this name.
	RmqAddressServerSubGroup string `conf:"rmqAddressServerSubGroup" default:"nsaddr" apply:"restart"`
}
