package mirror

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/remoting/body"
)

const (
	commandCopy    = ""
	commandStatus  = "status"
	commandOffsets = "offsets"

	separators = ",; " // Those of lists of addresses and groups.

	maxParallel      = 1024
	maxFormerQueues  = 1 << 16
	defaultTick      = time.Second
	defaultLeaseTime = 3 * time.Second
)

// Command describes castor mirror, which run runs by calling Main.
func Command(run func(context.Context, []string) error) cli.Command {
	const (
		sides   = " -from old:9876 -to new:9876 -topics Orders,Payments"
		details = `Either cluster may be Castor or Apache RocketMQ. -from, -to and -topics are required.
Credentials and TLS come from ROCKETMQ_ACCESS_KEY, ROCKETMQ_SECRET_KEY, TLS_CONFIG_FILE and
CASTOR_CLUSTER_SECRET_FILE. With the prefix MIRROR_FROM_ or MIRROR_TO_ they apply to one side.`
	)
	return cli.Command{
		Name: "mirror", Brief: "copy topics continuously to another cluster", Details: details,
		Run: run, Optional: true, Example: "castor mirror" + sides,
		Sub: []cli.Command{{
			Name: commandStatus, Brief: "print each queue's lag and losses; with -wait it is the gate of a cut-over",
			Details: details, Example: "castor mirror status" + sides + " -wait 5m",
		}, {
			Name: commandOffsets, Brief: "translate the offsets of consumer groups for a cut-over",
			Details: details, Example: "castor mirror offsets" + sides + " -dry-run",
		}},
	}
}

var skipPattern = regexp.MustCompile(`^([^/]+)/(.+)/(\d{1,9})/(\d{1,18})$`)

// options holds the command line.
type options struct {
	command  string
	from, to []string
	topics   map[string][]string // The tags of each topic; none means all messages.
	parallel int

	targetCluster, metricsAddr string
	nativeOnly, shareBornTime  bool
	skip                       map[body.MessageQueue][]int64
	reportInterval             time.Duration

	wait            time.Duration
	acceptedLoss    int64
	formerQueues    uint
	groups, ignored []string
	gone            []string // Broker groups of the source.
	dryRun, rewind  bool
	yes, json       bool

	// tick is the period of lookups, renewals and retries. All instances must agree on both times.
	tick, leaseTime time.Duration
}

func parseOptions(args []string) (options, error) {
	o := options{
		topics: map[string][]string{}, skip: map[body.MessageQueue][]int64{},
		reportInterval: 10 * time.Second, tick: defaultTick, leaseTime: defaultLeaseTime,
	}
	if len(args) > 0 && slices.Contains([]string{commandStatus, commandOffsets}, args[0]) {
		o.command = args[0]
		args = args[1:]
	}
	switch err := cli.Parse(o.flags(), args); {
	case err != nil:
		return o, err
	case len(o.from) == 0 || len(o.to) == 0 || len(o.topics) == 0:
		return o, errors.New("give -from NAMESRV, -to NAMESRV and -topics A,B")
	case slices.ContainsFunc(o.from, func(addr string) bool { return slices.Contains(o.to, addr) }):
		return o, errors.New("-from and -to are the same cluster")
	case o.parallel < 1 || o.parallel > maxParallel:
		return o, fmt.Errorf("-parallel must be between 1 and %d", maxParallel)
	case o.reportInterval <= 0 || o.wait < 0:
		return o, errors.New("-report and -wait must be positive")
	case o.formerQueues > maxFormerQueues:
		return o, fmt.Errorf("-former-queues is at most %d", maxFormerQueues)
	case o.acceptedLoss < 0:
		return o, errors.New("-accept-loss must not be negative")
	case o.command == commandStatus && o.wait == 0 && len(o.groups)+len(o.ignored) > 0:
		return o, errors.New("-groups and -ignore need -wait")
	}
	return o, nil
}

func (o *options) flags() *flag.FlagSet {
	fs := flag.NewFlagSet("castor mirror", flag.ContinueOnError)
	fs.Func("from", "the source's name servers, `host:port` separated by semicolons", addressesInto(&o.from))
	fs.Func("to", "the target's name servers, `host:port` separated by semicolons", addressesInto(&o.to))
	cli.ListFlag(fs, "topics", "`names` separated by commas; 'Orders:Paid||Sent' selects tags", o.addTopics)
	fs.IntVar(&o.parallel, "parallel", 64, "number of queues to work on at a time")
	switch o.command {
	case commandCopy:
		fs.StringVar(&o.targetCluster, "to-cluster", "", "use only target brokers with this brokerClusterName")
		fs.StringVar(&o.metricsAddr, "metrics", "", "serve Prometheus metrics at `host:port`")
		fs.BoolVar(&o.nativeOnly, "native-only", false, "leave out messages that another mirror brought to the source")
		fs.BoolVar(&o.shareBornTime, "share-born-time", false,
			"batch messages with different born times; the original moves to the property "+propBornTime)
		cli.ListFlag(fs, "skip", "leave out the message at `topic/broker/queue/offset`", o.addSkip)
		fs.DurationVar(&o.reportInterval, "report", o.reportInterval, "time between progress lines")
	case commandStatus:
		fs.DurationVar(&o.wait, "wait", 0,
			"wait this long for a lag of 0 and for the source to finish its messages, and fail otherwise")
		fs.Int64Var(&o.acceptedLoss, "accept-loss", 0, "do not fail for up to this `number` of lost messages")
		fs.BoolVar(&o.json, "json", false, "print JSON")
		fs.UintVar(&o.formerQueues, "former-queues", 0,
			"look for messages in removed queues up to this `number` of queues, however many are unused")
	case commandOffsets:
		fs.BoolVar(&o.dryRun, "dry-run", false, "print the offsets without storing them")
		fs.BoolVar(&o.rewind, "rewind", false, "disregard the offsets that the groups have at the target")
		fs.BoolVar(&o.yes, "yes", false, "with -rewind, do not ask first")
	}
	if o.command != commandCopy {
		cli.ListFlag(fs, "groups", "consumer `groups` separated by commas (default: all)", namesInto(&o.groups))
		cli.ListFlag(fs, "gone", "do not fail for the absence of these broker `groups` of the source",
			namesInto(&o.gone))
		cli.ListFlag(fs, "ignore", "do not fail for these `kinds` of unfinished messages at the source: "+
			strings.Join(allKinds, ",")+" or all", o.addIgnored)
	}
	return fs
}

func namesInto(list *[]string) func(string) error {
	return func(text string) error {
		*list = append(*list, cli.SplitList(text, separators)...)
		if len(*list) == 0 {
			return errors.New("the list is empty; give names separated by commas")
		}
		return nil
	}
}

func (o *options) addIgnored(text string) error {
	for _, kind := range cli.SplitList(text, separators) {
		switch {
		case kind == "all":
			o.ignored = append(o.ignored, allKinds...)
		case slices.Contains(allKinds, kind):
			o.ignored = append(o.ignored, kind)
		default:
			return fmt.Errorf("%q is none of %s and all, the kinds that -ignore takes",
				kind, strings.Join(allKinds, ", "))
		}
	}
	return nil
}

func addressesInto(list *[]string) func(string) error {
	return func(text string) error {
		*list = cli.SplitList(text, separators)
		for _, addr := range *list {
			if _, _, err := net.SplitHostPort(addr); err != nil {
				return err
			}
		}
		return nil
	}
}

func (o *options) addTopics(text string) error {
	for item := range strings.SplitSeq(text, ",") {
		topic, expression, _ := strings.Cut(item, ":")
		topic = strings.TrimSpace(topic)
		if err := checkTopic(topic, nil); err != nil {
			return err
		}
		tags, err := cli.ParseTags(expression)
		if err != nil {
			return fmt.Errorf("the mirror cannot start with the message tag filter for the topic %s: %w", topic, err)
		}
		if previous, ok := o.topics[topic]; ok && !slices.Equal(previous, tags) {
			return fmt.Errorf("%s is given twice; separate its tags with ||", topic)
		}
		o.topics[topic] = tags
	}
	return nil
}

func checkTopic(topic string, brokers []adminclient.Broker) error {
	if err := cli.CheckName(topic); err != nil {
		return fmt.Errorf("%q is not a topic name: %w", topic, err)
	}
	if adminclient.IsSystemTopic(topic, brokers) {
		return fmt.Errorf("%s is a system topic, which cannot be mirrored", topic)
	}
	return nil
}

func (o *options) addSkip(text string) error {
	parts := skipPattern.FindStringSubmatch(text)
	if parts == nil {
		return errors.New("want topic/broker/queue/offset of the message that -skip is to leave out")
	}
	id, _ := strconv.ParseInt(parts[3], 10, 32) // The pattern bounds both numbers.
	offset, _ := strconv.ParseInt(parts[4], 10, 64)
	q := body.MessageQueue{Topic: parts[1], BrokerName: parts[2], QueueID: int32(id)}
	o.skip[q] = append(o.skip[q], offset)
	return nil
}
