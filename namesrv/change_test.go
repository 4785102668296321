package namesrv

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func TestAChangeAppliesOnlyToTheTableThatItFollows(t *testing.T) {
	f := start(t, nil)
	known, other := routeext.TableVersion(body.DataVersion{}), routeext.TableVersion(body.DataVersion{Counter: 7})
	register := func(id int64, topics []string, fields ...string) string {
		h := rocketmq.WithFields(registerHeader("a", id, fmt.Sprint("a:", id+1)), fields...)
		_, current := f.ok(code.RegisterBroker, h, registerBody(topics...)).Ext(routeext.TableCurrent)
		return fmt.Sprint(current, f.topics())
	}
	change := func(id int64, follows, deleted string, topics ...string) string {
		return register(id, topics, routeext.FollowsVersion, follows, routeext.DeletedTopics, deleted)
	}
	all := []string{"A", "B", "C"}
	check.Equal(t, "after a restart", change(0, known, "A", "D", "E"), "false []")
	check.Equal(t, "the whole table", register(0, all, routeext.FullTable, "true"), "true [A B C]")
	check.Equal(t, "after a missed change", change(0, other, "A", "D"), "false [A B C]")
	register(1, all, routeext.FullTable, "true")
	check.Equal(t, "from a follower", change(1, known, "A"), "true [A B C]")
	check.Equal(t, "from the master", change(0, known, "A\nUnknown\nC", "D"), "true [B D]")
}
