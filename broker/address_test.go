package broker

import (
	"net"
	"os"
	"strings"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestAdvertisedHosts(t *testing.T) {
	t.Parallel()
	const loopback6 = "00000000000000000000000000000001"
	for _, tc := range []struct{ host, addr, id string }{
		{"localhost", "localhost:", "7F000001"}, {"::1", "[::1]:", loopback6}, {"[::1]", "[::1]:", loopback6},
	} {
		t.Run(tc.host, func(t *testing.T) {
			ln, err := net.Listen("tcp", tc.addr+"0")
			if err != nil {
				t.Skip(err)
			}
			_ = ln.Close()
			b := startBroker(t, map[string]string{"brokerIP1": tc.host, "brokerIP2": tc.host, "bindAddress": tc.host})
			send := &header.SendMessageRequestV2{Topic: "T", DefaultTopic: "TBW102", DefaultTopicQueueNums: 1}
			var sent header.SendMessageResponse
			err = b.client.ok(code.SendMessageV2, send, "x").Decode(&sent)
			if err != nil || !strings.HasPrefix(b.Addr(), tc.addr) || !strings.HasPrefix(sent.MsgID, tc.id) {
				t.Errorf("address %s, message id %s, %v", b.Addr(), sent.MsgID, err)
			}
		})
	}
}

func TestInvalidConfigurationLeavesTheStoreUntouched(t *testing.T) {
	const invalidHost = "no..host" // Refused without a DNS query.
	for key, value := range map[string]string{
		"brokerIP1": invalidHost, "bindAddress": invalidHost, "metricsPromExporterHost": invalidHost,
		"metricsLabel": "topic:x", "fastListenPort": "10911", "metricsPromExporterPort": "10909",
	} {
		dir := t.TempDir()
		keys := map[string]string{
			"storePathRootDir": dir, "metricsExporterType": "PROM",
			"brokerIP1": "127.0.0.1", "brokerIP2": "127.0.0.1", "bindAddress": "127.0.0.1",
		}
		keys[key] = value
		cfg, _, err := conf.Load[conf.Broker]("", keys, nil)
		if err == nil {
			_, err = New(cfg, Options{})
		}
		if err == nil || !strings.Contains(err.Error(), key) {
			t.Fatalf("%s=%s: %v", key, value, err)
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
			t.Errorf("%s=%s: the store holds %v, %v", key, value, files, err)
		}
	}
}
