package conf

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAProxyFollowsItsBrokersUnlessItsKeysAreSet(t *testing.T) {
	type keys = map[string]string
	const mb, day = 1 << 20, 86_400_000
	for _, c := range []struct {
		keys keys
		size int32
		days int64
		want string // The limit, the one that the proxy checks, and the key: for the size and then the delay.
	}{
		{nil, 0, 0, "4 4  1 1 "},
		{nil, 20, 30, "20 20  30 30 "},
		{nil, 1, 3, "1 4  3 3 "},
		{keys{"maxMessageSize": "4194304", "maxDelayTimeMills": "86400000"}, 8, 3,
			"4 4 maxMessageSize 1 1 maxDelayTimeMills"},
		{keys{"maxMessageSize": "5MB", "followBrokerMessageSize": "true", "maxDelayTimeMills": "0"}, 8, 3, "8 8  3 0 "},
		{keys{"grpcMaxInboundMessageSize": "7MB"}, 8, 1, "6 6 grpcMaxInboundMessageSize 1 1 "},
		{nil, 128, 1, "49 49 proxyBufferBytes 1 1 "},
	} {
		p, _, err := Load[Proxy]("", c.keys, nil)
		check.NoError(t, err)
		p.BufferBytes = 100 * mb
		l := p.Following(c.size*mb, c.days*day)
		got := fmt.Sprintf("%d %d %s %d %d %s", l.MaxMessageSize/mb, l.Config.MaxMessageSize/mb, l.SizeKey,
			l.MaxDelayMs/day, l.Config.MaxDelayMs/day, l.DelayKey)
		check.Equal(t, fmt.Sprint(c.keys), got, c.want)
		check.Equal(t, "a request holds a message", l.Config.MaxRequestSize > l.MaxMessageSize, true)
	}
	assigned := Default[Proxy]()
	assigned.MaxMessageSize = 100
	check.Equal(t, "an assigned size", assigned.Following(8*mb, 0).MaxMessageSize, 100)
}

func TestUnknownKeysShowNoSecret(t *testing.T) {
	path := filepath.Join(t.TempDir(), "namesrv.conf")
	text := "listenPrt=1\nflushDiskType=x\nhunter=2\n"
	for i := range 20 {
		text += fmt.Sprintln(i)
	}
	check.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	c, _, err := Load[Namesrv](path, nil, nil)
	keys := check.Must(c, err).UnknownKeys
	check.Equal(t, keys, strings.HasPrefix(keys, "listenPrt, (line 3), (line 4)"), true)
	check.Equal(t, keys, strings.HasSuffix(keys, ", ..."), true)
}

func TestATraceTopicMustTakeMessages(t *testing.T) {
	for topic, warns := range map[string]bool{"my.traces": true, "SCHEDULE_TOPIC_XXXX": true, "my-traces": false} {
		_, report, err := Load[Proxy]("", map[string]string{"grpcTraceTopic": topic}, nil)
		check.Equal(t, topic, strings.Contains(fmt.Sprint(check.Must(report, err)), "traces are dropped"), warns)
	}
}
