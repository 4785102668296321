package clustercmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// topicMove is the last move of a topic, and what the other broker groups still have of it.
type topicMove struct {
	To       []string    `json:"to"`
	Finished bool        `json:"finished"`
	At       time.Time   `json:"at"`
	Left     []leftovers `json:"left"`
}

// leftovers are a topic's messages on a broker group that is to take no sends of it.
type leftovers struct {
	Broker string `json:"brokerGroup"`
	// These are by consumer group. A retry topic has the messages of all topics of its group.
	Unread      map[string]int64 `json:"unread"`
	Retries     map[string]int64 `json:"retries"`
	DeadLetters map[string]int64 `json:"deadLetters"` // The open ones. It is nil for Apache's broker.
	LastMessage time.Time        `json:"lastMessage,omitzero"`
	Waiting     *usage.Waiting   `json:"waiting"`
	Unknown     []string         `json:"unknown"`

	part topicPart
}

// topicRoster is roster, but follows a topic into other clusters unless -cluster names one.
func (t *tool) topicRoster(ctx context.Context) (*adminclient.Roster, error) {
	brokers, _ := t.client.TopicBrokers(ctx, t.operand) // Without a route, the usual cluster is asked.
	if clusters := adminclient.Clusters(brokers); len(clusters) > 0 && !t.namesCluster {
		if r, err := t.client.Roster(ctx, clusters...); err != nil || len(runningGroups(r)) > 0 {
			return r, err
		}
	}
	return orReplicas(t.roster(ctx))
}

// readMove returns nil for a topic that has never been moved.
func (t *tool) readMove(ctx context.Context, r *adminclient.Roster, info *topicInfo) *topicMove {
	moves, _ := t.client.Moves(ctx) // One name server is enough, and one has answered for the roster.
	last, isMoved := moves[info.Name]
	if !isMoved {
		return nil
	}
	move := &topicMove{To: last.To, Finished: !last.Unfinished(), At: time.UnixMilli(last.AtMs), Left: []leftovers{}}
	for _, part := range info.Parts {
		if move.Finished && part.read.Config != nil && !slices.Contains(last.To, part.Broker) {
			left := leftovers{Broker: part.Broker, part: part, Unread: map[string]int64{}, Retries: map[string]int64{}}
			err := t.readLeftovers(ctx, part.read.Broker, &left, move.At)
			if err != nil {
				t.noteUnknown("what is left on "+part.Broker, err)
				left = leftovers{
					Broker: part.Broker, part: part, Unknown: []string{"everything, because it has not answered"},
				}
			}
			move.Left = append(move.Left, left)
		}
	}
	for _, name := range last.Back {
		if adminclient.IndexOf(runningGroups(r), name) < 0 && !t.namesCluster {
			move.Left = append(move.Left, leftovers{
				Broker: name, Unknown: []string{"it is down, or no longer has the topic"},
			})
		}
	}
	return move
}

func (t *tool) readLeftovers(ctx context.Context, b adminclient.Broker, left *leftovers, moved time.Time) error {
	one := []adminclient.Broker{b}
	queues, err := t.client.TopicStats(ctx, one, t.operand)
	if err != nil {
		return err
	}
	for _, q := range queues.OffsetTable {
		if at := time.UnixMilli(q.LastUpdateTimestamp); q.LastUpdateTimestamp > 0 && at.After(left.LastMessage) {
			left.LastMessage = at
		}
	}
	groups, err := t.client.TopicGroups(ctx, one, t.operand)
	if err != nil {
		return err
	}
	left.Unknown = []string{"how far consumers have read that keep their own offsets, as broadcasting ones do"}
	for _, group := range groups {
		online, err := t.client.Consumers(ctx, one, group)
		broadcasts := err == nil && online.MessageModel == "BROADCASTING"
		if broadcasts || isBookkeeping(group) {
			continue
		}
		retry := message.RetryPrefix + group
		// The last two are the names that a POP consumer's retry topic can have.
		for topic, counts := range map[string]map[string]int64{
			t.operand: left.Unread, retry: left.Retries, retry + "_" + t.operand: left.Retries,
			retry + "+" + t.operand: left.Retries,
		} {
			stats, err := t.client.ConsumeStats(ctx, one, group, topic)
			if adminclient.Code(err) == code.TopicNotExist {
				continue
			} else if err != nil {
				return err
			}
			if lag, _ := adminclient.Lag(stats); lag > 0 {
				counts[group] += lag
			}
		}
	}
	left.Waiting = t.client.TopicWaiting(ctx, one, t.operand)
	if left.Waiting == nil {
		left.Unknown = append(left.Unknown, uncounted(left.part.read.Settings, moved)...)
		return nil
	}
	report, err := t.client.Retirement(ctx, b.Addr)
	if err != nil { // It needs a right on the cluster.
		left.Unknown = append(left.Unknown, "dead letters: "+err.Error())
		return nil
	}
	left.DeadLetters = map[string]int64{}
	for _, d := range report.Debts {
		if group, ok := strings.CutPrefix(d.Topic, message.DLQPrefix); ok && slices.Contains(groups, group) {
			left.DeadLetters[group] += d.Count
		}
	}
	return nil
}

// isBookkeeping reports whether a name with offsets is no application's consumer group.
func isBookkeeping(group string) bool {
	return rocketmq.IsSystemGroup(group) || strings.HasSuffix(group, "@broadcast")
}

// uncounted names what Apache's broker does not count by topic, with the time by which its settings end that.
func uncounted(settings adminext.StatusTable, moved time.Time) []string {
	by := func(ms int64) string { return moved.Add(time.Duration(ms) * time.Millisecond).Format(time.DateTime) }
	lines := []string{"dead letters, retries that wait for their delay, and unacknowledged POP messages"}
	if settings == nil {
		return append(lines, "timers, delayed messages and open transactions")
	}
	if levels := strings.Fields(settings["messageDelayLevel"]); len(levels) > 0 {
		lines = append(lines, "delayed messages, whose last level is "+levels[len(levels)-1])
	}
	if settings["timerWheelEnable"] == "true" {
		lines = append(lines, "timers, which are all due by "+by(1000*settings.Int("timerMaxDelaySec").V))
	}
	checks := settings.Int("transactionCheckInterval").V * (settings.Int("transactionCheckMax").V + 1)
	return append(lines, "open transactions, whose checks usually end by "+by(checks))
}

func (m *topicMove) text(topic string) string {
	if !m.Finished {
		return "A move is running or was interrupted: " + adminclient.MoveCommand([]string{topic}, m.To) + "\n"
	}
	text := fmt.Sprintf("Its sends moved to %s at %s.\n", strings.Join(m.To, ", "), m.At.Format(time.DateTime))
	for _, left := range m.Left {
		var rows table
		if left.part.read.Config != nil && *left.part.Writable {
			rows.add("  Warning:", "it takes sends again; repeat "+adminclient.MoveCommand([]string{topic}, m.To))
		}
		if left.Unread != nil {
			rows.add("  Unread:", asCounts(left.Unread))
			rows.add("  Due retries:", asCounts(left.Retries))
		}
		if left.DeadLetters != nil {
			rows.add("  Dead letters:", asCounts(left.DeadLetters))
		}
		if left.Waiting != nil {
			rows.add("  Waiting:", left.Waiting.String())
		}
		if !left.LastMessage.IsZero() {
			rows.add("  Last message:", left.LastMessage.Format(time.DateTime))
		}
		for _, line := range left.Unknown {
			rows.add("  Unknown:", line)
		}
		text += "Left on " + left.Broker + ":\n" + rows.String()
	}
	return text
}

func asCounts(byGroup map[string]int64) string {
	var parts []string
	for _, group := range sortedKeys(byGroup) {
		parts = append(parts, fmt.Sprintf("%d of %s", byGroup[group], group))
	}
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}

// noteOtherClusters says what the default cluster leaves out, because a moved topic has queues in two.
func (t *tool) noteOtherClusters(ctx context.Context) {
	if t.client.Cluster == "" {
		return
	}
	brokers, _ := t.client.Brokers(ctx, "") // The roster has just been read.
	others := slices.DeleteFunc(adminclient.Clusters(brokers), func(name string) bool { return name == t.cluster })
	if len(others) > 0 {
		t.Remarkf("warning: this covers only the cluster %s; repeat it with -cluster for the queues in %q",
			t.cluster, others)
	}
}
