package broker

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/observe/inspect"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// stateRecords counts the records from a log offset on that hold a change of a kind.
func (b *testBroker) stateRecords(from int64, kind state.Kind) (count int) {
	for at := from; at < b.store.Confirmed(); {
		var v message.View
		at += int64(len(check.Must(b.store.Record(at, nil, &v))))
		holds := false
		if string(v.Topic()) == state.Topic {
			check.NoError(b.t, state.Each(v.Body(), func(c state.Change) error {
				holds = holds || c.Kind == kind
				return nil
			}))
		}
		if holds {
			count++
		}
	}
	return count
}

func TestMissedDeletionsAreAdoptedTogether(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const groups = 20
		c := newSharing(t, nil)
		a, b := c.add("a"), c.add("b")
		b.putTopic("T", "")
		for i := range groups {
			b.putGroupAt(fmt.Sprint("G", i), "T", 0)
			b.putTopic(fmt.Sprint(message.RetryPrefix, "G", i), "")
		}
		time.Sleep(spread)
		from := b.store.Confirmed()
		b.stop()
		for i := range groups {
			a.purgeGroup(fmt.Sprint("G", i))
		}
		b.start()
		b.until("the gate", b.server.Gate.IsOpen)
		check.Equal(t, "offsets", len(b.store.State.OffsetsOfTopic("T")), 0)
		for _, kind := range []state.Kind{state.KindGroupDelete, state.KindTopicDelete, state.KindKeptPut} {
			check.Equal(t, fmt.Sprint("records with ", kind), b.stateRecords(from, kind), 1)
		}
		for i := range groups {
			b.client.restore(fmt.Sprint(adminext.GroupSubject, "G", i), 0)
			check.Equal(t, "the retry topic", b.meta.IsStored(fmt.Sprint(message.RetryPrefix, "G", i)), true)
		}
		check.Equal(t, "restored offsets", len(b.store.State.OffsetsOfTopic("T")), groups)
	})
}

func TestTheLastOfTwoAdoptedDeletionsTakesTheSharedRetryTopic(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, nil)
		a, b := c.add("a"), c.add("b")
		b.putTopic("T", "")
		b.putGroupAt("G_U", "T", 0)
		b.putTopic("U", "")
		b.putGroupAt("G", "U", 0)
		b.putTopic(message.RetryPrefix+"G_U", "")
		time.Sleep(spread)
		b.stop()
		a.purgeGroup("G")
		a.purgeGroup("G_U")
		b.start()
		b.until("the gate", b.server.Gate.IsOpen)
		check.Equal(t, "the retry topic", b.meta.IsStored(message.RetryPrefix+"G_U"), false)
	})
}

func TestRulesOfOneEvaluationShareTheLags(t *testing.T) {
	t.Parallel()
	b := promBroker(t, nil)
	b.putGroupAt("Idle", "T", 0)
	surveys, read := 0, b.metrics.Reader()
	b.gauges.Surveys = &inspect.Surveyor{
		Clock: b.clk, Positions: b.progress, Basis: b.surveyBasis,
		Topics: func(only []string) map[string][]string {
			surveys++
			return b.inspector.ConsumedTopics(only)
		},
	}
	for _, name := range []string{"missed_messages", "retention_used_ratio", "unreadable_messages", "overdue_seconds"} {
		read("rocketmq_go_consumer_" + name)
	}
	check.Equal(t, "surveys", surveys, 1)
}

func TestAScrapeCanOmitGroupsWithoutLag(t *testing.T) {
	t.Parallel()
	b := promBroker(t, nil)
	b.putTopic("U", "")
	b.client.send("U", 0, "one")
	b.putGroupAt("Idle", "U", 1)
	b.putGroupAt("Behind", "U", 0)
	for query, want := range map[string]string{"": "true true", "?idle=omit": "false true"} {
		response := check.Must(http.Get("http://" + b.metrics.Addr() + "/metrics" + query))
		text := string(check.Must(io.ReadAll(response.Body)))
		check.NoError(t, response.Body.Close())
		http.DefaultClient.CloseIdleConnections()
		hasLag := func(group string) bool { return strings.Contains(text, `"`+group+`",is_retry=`) }
		check.Equal(t, query, fmt.Sprint(hasLag("Idle"), hasLag("Behind")), want)
	}
}
