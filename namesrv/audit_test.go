package namesrv

import (
	"fmt"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestChangesAreLoggedWithTheirCaller(t *testing.T) {
	core, logs := observer.New(zap.InfoLevel)
	f := startOn(t, Options{Log: zap.New(core)}, nil)
	f.register(f.client, "a", 0, "h1:1")
	f.ok(code.WipeWritePermOfBroker, &header.WipeWritePermOfBrokerRequest{BrokerName: "a"}, nil)
	f.ok(code.AddWritePermOfBroker, &header.AddWritePermOfBrokerRequest{BrokerName: "a"}, nil)
	f.ok(code.DeleteTopicInNamesrv, &header.DeleteTopicFromNamesrvRequest{Topic: "T1"}, nil)
	for _, value := range []string{"1", "1", "2"} {
		kv("NS", "k", value)(f)
	}
	f.ok(code.DeleteKVConfig, &header.DeleteKVConfigRequest{Namespace: "NS", Key: "k"}, nil)
	var lines []string
	for _, line := range logs.FilterFieldKey("client").All() {
		if fields := line.ContextMap(); fields["key"] != nil {
			line.Message = fmt.Sprint(fields["old"], ">", fields["new"])
		}
		lines = append(lines, line.Message)
	}
	check.Equal(t, "lines", strings.Join(lines, ", "),
		"write permission wiped, write permission given back, topic deleted, >1, 1>2, 2>")
}
