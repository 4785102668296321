package sandbox

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestBadOptionsAreRefusedByName(t *testing.T) {
	set := func(key string) Options { return Options{Keys: map[string]string{key: "1"}} }
	topics := func(specs ...string) Options { return Options{Topics: specs} }
	for _, c := range []struct {
		options Options
		want    string
	}{
		{Options{Listen: "127.0.0.1:9876"}, "-listen is"},
		{Options{Advertise: "mq:9876"}, "-advertise is"},
		{Options{Listen: "0.0.0.0"}, "give -advertise"},
		{Options{Listen: "::"}, "give -advertise"},
		{Options{Advertise: "0.0.0.0"}, "give -advertise"},
		{Options{OrderedGroups: []string{"a b"}}, `consumer group "a b"`},
		{topics(""), `topic ""`},
		{topics("a b"), `topic "a b"`},
		{topics("T:4"), "FIFO"},
		{topics("T:FIFO:0"), "above 0"},
		{topics("T:FIFO:"), "above 0"},
		{topics("T:FIFO:1:2"), "above 0"},
		{topics("T", "T:FIFO"), "given twice"},
		{set("maxMesageSize"), `"maxMessageSize"?`},
		{set("maxDelayTimeMillis"), `"maxDelayTimeMills"?`},
		{set("listenPort"), "listenPort cannot be set"},
		{set("storePathCommitLog"), "storePathCommitLog cannot be set"},
		{set("tls.enable"), "tls.enable cannot be set"},
		{set("healthPort"), "healthPort cannot be set"},
	} {
		if _, err := newPlan(c.options); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v, want %q", c.options, err, c.want)
		}
	}
}

func TestKeysGoToTheServersThatHaveThem(t *testing.T) {
	broker, proxy, err := splitKeys(map[string]string{"maxMessageSize": "1", "traceOn": "2", "maxDelayTimeMills": "3"})
	check.NoError(t, err)
	check.Equal(t, "the broker's", fmt.Sprint(broker), "map[maxMessageSize:1 traceOn:2]")
	check.Equal(t, "the proxy's", fmt.Sprint(proxy), "map[maxDelayTimeMills:3 maxMessageSize:1]")
}

func TestFixedKeysExist(t *testing.T) {
	declared := slices.Concat(conf.Keys(new(conf.Broker)), conf.Keys(new(conf.Proxy)))
	for _, name := range slices.Concat(fixedKeys, fixedGroups) {
		if !slices.ContainsFunc(declared, func(k conf.Key) bool { return k.Name == name || k.Group == name }) {
			t.Errorf("%s is neither a key nor a group of keys", name)
		}
	}
}

func TestServersReachEachOtherWithoutTheAdvertisedHost(t *testing.T) {
	check.Equal(t, "default", check.Must(parseHosts("", "")), hosts{loopback, loopback, loopback})
	check.Equal(t, "one address", check.Must(parseHosts("::1", "")), hosts{"::1", "::1", "::1"})
	check.Equal(t, "all addresses", check.Must(parseHosts("0.0.0.0", "mq")), hosts{"0.0.0.0", loopback, "mq"})
}

func FuzzParseTopic(f *testing.F) {
	for _, seed := range []string{"T", "T:fifo", "T::4", "T:DELAY:2147483648", ":"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := parseTopic(text)
		if err != nil {
			return
		}
		again, err := parseTopic(fmt.Sprintf("%s:%s:%d", got.name, got.messageType, got.queues))
		if err != nil || again != got || got.queues < 1 {
			t.Errorf("%q is %+v, and then %+v, %v", text, got, again, err)
		}
	})
}
