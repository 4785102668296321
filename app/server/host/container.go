package host

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/conf"
)

// ClientHostVariable holds the host at which clients reach the published ports of a container.
const ClientHostVariable = "CASTOR_HOST"

// containerSettings opens the ports of a single server, whose parts find each other on loopback.
const containerSettings = "bindAddress=0.0.0.0\nconsole.listen=0.0.0.0:8082\n"

// ContainerFile returns the settings of a single server in a container, whose ports are published
// under their own numbers. All data are in ~/store, where a separate broker keeps them too.
func ContainerFile(lookupEnv func(string) (string, bool)) (*File, error) {
	given, _ := lookupEnv(ClientHostVariable)
	client := cmp.Or(given, "127.0.0.1")
	if CheckHosts([]string{client}) != nil {
		return nil, fmt.Errorf("%s is %.80q, but must be the name or the IP address of one host, without a port",
			ClientHostVariable, client)
	}
	store := filepath.Join(conf.UserHome(lookupEnv), "store")
	all := keys{"storePathRootDir": store, "remotingAccessAddr": client}
	if given != "" {
		// The container may be unable to reach that host, so only the clients are told of it.
		all["namesrv.listenPort"], all["namedListeners"] = "9875", "clients=9876"
		all["namedAddresses"] = "clients=" + net.JoinHostPort(client, "10911")
		all["console.host"] = client
	}
	// The parts read all variables themselves. The server needs those of protection, for the tools'
	// profile and the console.
	for _, k := range conf.Keys(new(conf.Broker)) {
		protects := k.Group == "Auth" || k.Group == "TLS"
		if value, _ := lookupEnv(conf.Variable(k.Name)); protects && value != "" {
			all[k.Name] = value
		}
	}
	const name = "the container's variables"
	settings, err := cli.ParseSettings(name, append(keysText(all), containerSettings...))
	if err != nil {
		return nil, err
	}
	// A variable has no escapes that could confirm a doubtful value. The parts warn of one.
	f, err := newFile(name, "/", settings, filepath.Join(store, "server"))
	if err != nil {
		return nil, err
	}
	f.clientHost = client
	return f, nil
}

// isOpenContainer reports whether this is a container that serves clients who prove nothing.
func (f *File) isOpenContainer() bool {
	has := func(key, value string) bool { return strings.EqualFold(f.value(Broker, key, ""), value) }
	checksUser := has("authenticationEnabled", "true") || has("aclEnable", "true")
	needsUser := checksUser && !has("authLogOnly", "true")
	needsCertificate := has("tls.server.need.client.auth", "require") && f.TLSMode() == "enforcing"
	return f.clientHost != "" && !needsUser && !needsCertificate
}

// readyLine says where clients connect.
func (f *File) readyLine() string {
	if f.clientHost == "" {
		names := []string{f.Host}
		if f.isFurther() {
			names = f.learnedHosts()
		}
		return fmt.Sprintf("castor server is ready: name server %s, gRPC endpoint %s, data in %s",
			f.value(Broker, "namesrvAddr", f.NameServers(names...)), f.Endpoints(f.Host), f.DataDir)
	}
	line := fmt.Sprintf("castor server is ready: name server %s, gRPC endpoint %s, console http://%s, data in %s",
		net.JoinHostPort(f.clientHost, "9876"), f.Endpoints(f.clientHost), net.JoinHostPort(f.clientHost, "8082"),
		f.value(Broker, "storePathRootDir", ""))
	if f.isOpenContainer() {
		line += "\nIt is OPEN: anyone who reaches one of its ports can send, read and delete everything. " +
			"Publish them only on 127.0.0.1, or require users as docs/deploy/containers.md says."
	}
	return line
}
