package registrar

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestLearnedNameServers(t *testing.T) {
	var l learnedServers
	now := time.Unix(1000, 0)
	targets := func(configured string) string {
		idOf := func(addr string) string { return map[string]string{"a:1": "A"}[addr] }
		return strings.Join(l.complete(strings.Fields(configured), idOf, now), " ")
	}
	learn := func(list string) { l.add(routeext.ParseNameServers(list), "10.0.0.1", now) }
	check.Equal(t, "at first", targets("a:1 down:1"), "a:1 down:1")
	learn("A=alias-of-a:1;D=down:1;B=b:1;B=c:1;L=127.0.0.1:1;M=localhost:1")
	check.Equal(t, "without aliases and loopback", targets("a:1 down:1"), "a:1 down:1 b:1")
	now = now.Add(learnedLife)
	learn("E=e:1")
	now = now.Add(time.Second)
	check.Equal(t, "after nobody has named b", targets("a:1 down:1"), "a:1 down:1 e:1")
	check.Equal(t, "after a change of namesrvAddr", targets("a:1"), "a:1")
	for i := range 2 * routeext.MaxNameServers {
		learn(fmt.Sprintf("%d=n%[1]d:1", i))
	}
	check.Equal(t, "bounded", len(strings.Fields(targets("a:1"))), 1+routeext.MaxNameServers)
}

func FuzzNameServers(f *testing.F) {
	f.Add("A=a:1;B=[::1]:2;;=x:1;C=c")
	f.Fuzz(func(t *testing.T, text string) {
		list := routeext.ParseNameServers(text)
		again := routeext.FormatNameServers(routeext.ParseNameServers(routeext.FormatNameServers(list)))
		check.Equal(t, "round trip", again, routeext.FormatNameServers(list))
		check.Equal(t, "bounded", len(list) <= routeext.MaxNameServers, true)
	})
}
