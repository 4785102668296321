package past

import (
	"context"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

// replica returns an answer with fine samples of some lags, the newest first.
func replica(name string, id int64, lags ...float64) answer {
	series := adminext.SampleSeries{StepMs: adminext.FineStepMs}
	for _, lag := range lags {
		series.Samples = append(series.Samples, adminext.Sample{Lag: lag})
	}
	samples := adminext.Samples{Series: []adminext.SampleSeries{series}}
	return answer{Broker: adminclient.Broker{Name: name, ID: id}, Samples: samples}
}

func TestReplicasFillGapsAndBrokerGroupsAddUp(t *testing.T) {
	f := func(want string, answers ...answer) {
		t.Helper()
		check.Equal(t, "lags", fmt.Sprint(merge(answers, time.Now()).Lag), want)
	}
	f("[30 2 1]", replica("a", 2, 10, 20, 30), replica("a", 0, 1, 2))
	f("[33 NaN 11]", replica("a", 0, 1, -1, 3, 4), replica("b", 0, 10, 20, 30))
	f("[1]", replica("a", 0, 1), answer{Broker: adminclient.Broker{Name: "without the group"}})
	young := replica("a", 0, 3, 2, 1)
	young.Series = append(young.Series, adminext.SampleSeries{
		StepMs: adminext.CoarseStepMs, Samples: []adminext.Sample{{Lag: 3}},
	})
	f("[1 2 3]", young)
	overdue := replica("a", 0, 1)
	overdue.Series[0].AgeMs = adminext.MaxSampleGapMs + adminext.FineStepMs
	lags := merge([]answer{overdue}, time.Now()).Lag
	check.Equal(t, "after the last sample", fmt.Sprint(lags[0], lags[1], lags[len(lags)-1]), "1 NaN NaN")
	overdue.Series[0].StepMs = 0
	f("[]", overdue)
}

func TestBrokerGroupsWithoutSamplesAreNamed(t *testing.T) {
	failing := func(name string, err error) answer { return answer{Broker: adminclient.Broker{Name: name}, err: err} }
	full := failing("full", nil)
	full.LeftOut = true
	h := merge([]answer{
		failing("old", &adminclient.ResponseError{Code: code.RequestCodeNotSupported}),
		failing("closed", &adminclient.ResponseError{Code: code.NoPermission}),
		failing("down", context.DeadlineExceeded), failing("a", context.DeadlineExceeded), replica("a", 2, 1), full,
	}, time.Now())
	check.Equal(t, "names", fmt.Sprint(h.Unsupported, h.Denied, h.Silent, h.Full), "[old] [closed] [down] [full]")
}

func TestTheHourSurvivesAFailover(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Controllers: 3, Brokers: 3})
		master := c.AwaitMaster("")
		c.AwaitInSync(3)
		c.OK(master, code.UpdateAndCreateTopic, testcluster.NewTopic("T", 1), nil)
		c.OK(master, code.UpdateAndCreateSubscriptionGroup, nil, []byte(`{"groupName":"G"}`))
		for i := range int64(50) { // Two messages come in a second, and one is completed.
			c.OK(master, code.SendMessage, testcluster.Send("T", 0), []byte("x"))
			c.OK(master, code.SendMessage, testcluster.Send("T", 0), []byte("x"))
			c.OK(master, code.UpdateConsumerOffset, testcluster.Commit("G", "T", 0, i+1), nil)
			time.Sleep(time.Second)
		}
		c.Crash(c.Broker(master))
		next := c.AwaitMaster(master)
		time.Sleep(30 * time.Second)
		admin := adminclient.New(adminclient.Config{NameServers: []string{c.Names}, Transport: c.Transport})
		for _, group := range []string{"", "G"} {
			h := Read(t.Context(), admin, []adminclient.Broker{{Name: "broker-a", Addr: next}}, group)
			text := fmt.Sprint(group, h.Lag, h.In, h.Out)
			check.Equal(t, text, h.Lag[len(h.Lag)-1], 50)
			hasRates := false
			for i := range h.Times {
				hasRates = hasRates || math.Abs(h.In[i]-2)+math.Abs(h.Out[i]-1) < 0.4
			}
			check.Equal(t, text, hasRates, true)
		}
	})
}
