package host

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func inContainer(variables map[string]string) (*File, error) {
	return ContainerFile(func(name string) (string, bool) {
		if name == "HOME" {
			return "/home/rocketmq", true
		}
		value, ok := variables[name]
		return value, ok
	})
}

func TestAContainerServesItsPublishedPorts(t *testing.T) {
	for host, want := range map[string][][3]string{
		"": {
			{Broker, "brokerIP1", "127.0.0.1"}, {Broker, "bindAddress", "0.0.0.0"}, {Namesrv, "bindAddress", "0.0.0.0"},
			{Proxy, "bindAddress", "0.0.0.0"}, {Proxy, "remotingAccessAddr", "127.0.0.1"},
			{Namesrv, "namedListeners", ""}, {Broker, "storePathRootDir", "/home/rocketmq/store"},
			{Namesrv, "kvConfigPath", "/home/rocketmq/store/server/namesrv/kvConfig.json"},
			{Console, "listen", "0.0.0.0:8082"}, {Console, "open", "true"},
		},
		"mq.example.com": {
			{Broker, "brokerIP1", "127.0.0.1"}, {Broker, "namedAddresses", "clients=mq.example.com:10911"},
			{Namesrv, "namedListeners", "clients=9876"}, {Proxy, "namesrvAddr", "127.0.0.1:9875"},
			{Console, "host", "mq.example.com"},
		},
		"fd00::1": {{Broker, "namedAddresses", "clients=[fd00::1]:10911"}},
	} {
		f := check.Must(inContainer(map[string]string{ClientHostVariable: host}))
		for _, c := range want {
			check.Equal(t, host+": "+c[0]+"."+c[1], f.keys(c[0], f.Hosts)[c[1]], c[2])
		}
		check.Equal(t, f.readyLine(), strings.Contains(f.readyLine(), host), true)
	}
}

func TestAContainerRefusesAHostThatClientsCannotUse(t *testing.T) {
	for _, host := range []string{"0.0.0.0", "mq:9876", "http://mq", "a;b", "a b", "a:1;b=c", "a\nhost=b"} {
		_, err := inContainer(map[string]string{ClientHostVariable: host})
		check.Equal(t, fmt.Sprint(host, ": ", err), strings.HasPrefix(fmt.Sprint(err), ClientHostVariable+" is"), true)
	}
}

func TestOnlyAnOpenContainerHasAnOpenConsoleAndSaysSo(t *testing.T) {
	isOpen := func(f *File) [2]bool {
		return [2]bool{f.keys(Console, f.Hosts)["open"] == "true", strings.Contains(f.readyLine(), "OPEN")}
	}
	check.Equal(t, "by default", isOpen(check.Must(inContainer(nil))), [2]bool{true, true})
	check.Equal(t, "outside a container", isOpen(parse(t, "console.listen=0.0.0.0:8082")), [2]bool{})
	const users, certificates = "ROCKETMQ_AUTHENTICATION_ENABLED", "ROCKETMQ_TLS_SERVER_NEED_CLIENT_AUTH"
	for _, c := range []struct {
		variables map[string]string
		open      bool
	}{
		{map[string]string{users: "true"}, false},
		{map[string]string{"ROCKETMQ_ACL_ENABLE": "TRUE"}, false},
		{map[string]string{users: "true", "ROCKETMQ_AUTH_LOG_ONLY": "true"}, true},
		{map[string]string{certificates: "require", "ROCKETMQ_TLS_SERVER_MODE": "enforcing"}, false},
		{map[string]string{certificates: "require"}, true}, // Clients without TLS show no certificate.
	} {
		check.Equal(t, fmt.Sprint(c.variables), isOpen(check.Must(inContainer(c.variables))), [2]bool{c.open, c.open})
	}
}
