package mqadmin

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func connectionCommands() []command {
	group := required("g", "consumerGroup", kindName, "consumer group")
	return []command{{
		name: "consumerConnection", brief: "Lists the online members of a consumer group and their subscriptions.",
		example: "-g billing",
		run:     consumerConnection, json: true, options: []option{group, brokerOption},
	}, {
		name: "consumerStatus", brief: "Asks the members of a consumer group for their state.",
		example: "-g billing",
		run:     consumerStatus,
		options: []option{
			group, brokerOption,
			opt("i", "clientId", kindName, "print the full state of this member"),
			opt("s", "jstack", kindFlag, "include thread stacks"),
		},
	}, {
		name: "producerConnection", brief: "Lists the online members of a producer group.",
		example: "-g checkout -t Orders",
		run:     producerConnection, json: true,
		options: []option{required("g", "producerGroup", kindName, "producer group"), topicOption},
	}, {
		name: "producer", brief: "Lists the producers that are connected to a broker.",
		example: "-b 127.0.0.1:10911",
		run:     listProducers, json: true,
		options: []option{required("b", "broker", kindName, "broker, as host:port")},
	}}
}

func consumerConnection(t *tool) error {
	brokers, err := t.groupBrokers(t.opts.text("g"), "")
	if err != nil {
		return err
	}
	c, err := t.client.Consumers(t.ctx, brokers, t.opts.text("g"))
	if err != nil {
		return err
	}
	tb := t.table("%-36v %-22v %-10v %v",
		"#ClientId", "#ClientAddr", "#Language", "#Version")
	for _, m := range c.ConnectionSet {
		tb.add(m.ClientID, m.ClientAddr, m.Language, code.Version(m.Version).String())
	}
	tb.end(func() {
		t.printf("\nBelow is subscription:\n%-20s %s\n", "#Topic", "#SubExpression")
		for _, topic := range slices.Sorted(maps.Keys(c.SubscriptionTable)) {
			t.printf("%-20s %s\n", topic, c.SubscriptionTable[topic].SubString)
		}
		t.printf("\nConsumeType: %s\nMessageModel: %s\nConsumeFromWhere: %s\n",
			c.ConsumeType, c.MessageModel, c.ConsumeFromWhere)
	})
	return nil
}

func producerConnection(t *tool) error {
	brokers, err := t.topicBrokers()
	if err != nil {
		return err
	}
	members, err := t.client.Producers(t.ctx, brokers, t.opts.text("g"))
	if err != nil {
		return err
	}
	tb := t.untitledTable("%04d  %-32v %-22v %-8v %v", "index", "clientId", "clientAddr", "language", "version")
	for i, m := range members {
		tb.add(i+1, m.ClientID, m.ClientAddr, m.Language, code.Version(m.Version).String())
	}
	tb.end(nil)
	return nil
}

func listProducers(t *tool) error {
	all, err := t.client.AllProducers(t.ctx, t.opts.text("b"))
	if err != nil {
		return err
	}
	tb := t.untitledTable(
		"producer group (%v) instance : clientId=%v,remoteIP=%v, language=%v, version=%v, lastUpdateTimestamp=%v",
		"group", "clientId", "remoteIP", "language", "version", "lastUpdateTimestamp")
	for _, group := range slices.Sorted(maps.Keys(all.Data)) {
		for _, m := range all.Data[group] {
			tb.add(group, m.ClientID, m.RemoteIP, m.Language, m.Version, m.LastUpdateTimestamp)
		}
	}
	tb.end(nil)
	return nil
}

func consumerStatus(t *tool) error {
	group := t.opts.text("g")
	brokers, err := t.groupBrokers(group, "")
	if err != nil {
		return err
	}
	if !t.opts.has("i") {
		return t.compareConsumers(brokers, group)
	}
	info, err := t.client.RunningInfo(t.ctx, brokers, group, t.opts.text("i"), t.opts.has("s"))
	if err == nil {
		t.printText(t.runningText(info))
		t.printJSON(runningObject(info))
	}
	return err
}

// compareConsumers saves each member's state below the working directory, as Apache's tool does,
// and checks that the members agree.
func (t *tool) compareConsumers(brokers []adminclient.Broker, group string) error {
	members, err := t.client.Consumers(t.ctx, brokers, group)
	if err != nil {
		return err
	}
	dir := strconv.FormatInt(t.clock.NowMs(), 10)
	t.printf("%-10s %-40s %-20s %s\n", "#Index", "#ClientId", "#Version", "#ConsumerRunningInfoFile")
	infos := map[string]*body.ConsumerRunningInfo{}
	var states []cli.Object
	err = adminclient.ForEach(members.ConnectionSet, func(m body.Connection) error {
		info, err := t.client.RunningInfo(t.ctx, brokers, group, m.ClientID, t.opts.has("s"))
		if err != nil {
			return err
		}
		infos[m.ClientID] = info
		path := filepath.Join(dir, safeFileName(m.ClientID))
		err = cli.WriteFile(path, []byte(t.runningText(info)))
		states = append(states, cli.Object{
			"clientId": m.ClientID, "version": code.Version(m.Version).String(), "file": cli.Known(path, err == nil),
			"state": runningObject(info),
		})
		return t.confirm(err, "%-10d %-40s %-20s %s\n", len(infos), m.ClientID, code.Version(m.Version), path)
	})
	same := sameSubscriptions(infos)
	balanced := !hasSharedQueue(infos)
	complete := len(infos) == len(members.ConnectionSet) // A member that has not answered may disagree.
	t.printJSON(cli.Object{
		"members": states, "sameSubscriptions": cli.Known(same, complete || !same),
		"rebalanced": cli.Known(balanced, complete || !balanced),
	})
	switch {
	case len(infos) == 0:
	case !same:
		t.printf("\n\nWARN: Different subscription in the same group of consumer!!!\n")
	case !balanced:
		t.printf("\n\nSame subscription in the same group of consumer\n\nRebalance Failed\n")
	default:
		t.printf("\n\nSame subscription in the same group of consumer\n\nRebalance OK\n")
	}
	return err
}

// sameSubscriptions reports whether all members have equal subscriptions.
func sameSubscriptions(infos map[string]*body.ConsumerRunningInfo) bool {
	first := ""
	for _, info := range infos {
		var list []string
		for _, s := range info.SubscriptionSet {
			list = append(list, fmt.Sprintf("%q %q %q", s.Topic, s.ExpressionType, s.SubString))
		}
		slices.Sort(list)
		all := strings.Join(slices.Compact(list), "\n") + "\n"
		if first != "" && all != first {
			return false
		}
		first = all
	}
	return true
}

// hasSharedQueue reports whether two members of a clustering group hold the same queue.
func hasSharedQueue(infos map[string]*body.ConsumerRunningInfo) bool {
	owned := map[body.MessageQueue]bool{}
	for _, info := range infos {
		if info.Properties["messageModel"] == string(body.Broadcasting) {
			continue
		}
		for q := range info.MqTable {
			if owned[q] {
				return true
			}
			owned[q] = true
		}
	}
	return false
}
