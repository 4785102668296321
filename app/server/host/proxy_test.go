package host

import (
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestOnlyAPrefixedSizeIsTheProxysOwn(t *testing.T) {
	for text, want := range map[string]int32{
		"maxMessageSize=1MB": 2 << 20, "proxy.maxMessageSize=1MB": 1 << 20,
		"proxy.maxMessageSize=1MB\nfollowBrokerMessageSize=true": 2 << 20,
	} {
		p := check.Must(load[conf.Proxy](check.Must(Parse("f", "/", []byte(text), "/data")), Proxy))
		check.Equal(t, text, p.Following(2<<20, 0).MaxMessageSize, want)
	}
}

func TestAnIllegalTraceTopicIsRefused(t *testing.T) {
	_, err := Parse("f", "/", []byte("grpcTraceTopic=my.traces"), "/data")
	check.Equal(t, "refused", err != nil, true)
}
