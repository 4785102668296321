package console

import (
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/app/admin/past"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAGroupSaysWhenItWillHaveCaughtUp(t *testing.T) {
	f := func(n int64, clients int, rates *adminext.Rates, want string) {
		r := requestFor("/group")
		r.server = &Server{clock: clock.Real{}}
		r.Zone = time.UTC
		g := &lag.Group{Backlog: adminext.Backlog{Lag: n, Clients: clients, Rates: rates, LateQueues: int(min(n, 1))}}
		got := r.finishCell(r.caughtUpCell(g)).Text
		check.Equal(t, got, strings.HasPrefix(got, want), true)
	}
	f(0, 1, nil, "Now")
	f(900, 1, nil, "Unknown")
	f(900, 1, &adminext.Rates{Produced: 5, Completed: 15}, "In 1 min 31 s, at ")
	f(900, 1, &adminext.Rates{Produced: 5, Completed: 5}, "Not at this rate")
	f(900, 0, &adminext.Rates{Produced: 5, Completed: 15}, "Not at this rate")
}

func TestAnHourWithoutSamplesSaysWhy(t *testing.T) {
	r := requestFor("/")
	r.addHour(&past.Hour{Unsupported: []string{"b", "a", "b"}}, plot{})
	r.addHour(&past.Hour{}, plot{})
	r.addHour(&past.Hour{Times: make([]time.Time, 2)}, plot{})
	check.Equal(t, "old brokers", r.Blocks[0].Remark,
		"No samples from a, b: Apache RocketMQ and Castor up to 0.7.0 keep none.")
	check.Equal(t, "new brokers", r.Blocks[1].Note != "" && r.Blocks[1].Plots == nil, true)
	r.addHour(past.Read(t.Context(), adminclient.New(adminclient.Config{}), nil, ""))
	check.Equal(t, "no brokers", r.Blocks[3].Note, "No broker answers, so there are no samples.")
	check.Equal(t, "plots", len(r.Blocks[2].Plots), 1)
}
