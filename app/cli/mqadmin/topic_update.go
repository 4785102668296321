package mqadmin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const attributesHelp = "+name=value sets and -name removes; separate with commas"

func topicUpdateCommands() []command {
	const permHelp = "2 for writing, 4 for reading, 6 for both"
	return []command{{
		name: "updateTopic", brief: "Creates or updates a topic.",
		example: "-c DefaultCluster -t Orders -r 16 -w 16",
		loss:    given("r", updateTopicLoss),
		run:     updateTopic, oneOf: brokerOrCluster,
		options: []option{
			brokerOption, mastersOption, topicOption,
			opt("r", "readQueueNums", kindInt32, "read queues (default 8, or more if the topic has more)"),
			opt("w", "writeQueueNums", kindInt32, "write queues (default 8, or more if the topic has more)"),
			opt("p", "perm", kindInt32, permHelp),
			opt("o", "order", kindBool, "keep the queue list fixed while a broker is down"),
			opt("u", "unit", kindBool, "mark it as a unit topic"),
			opt("s", "hasUnitSub", kindBool, "mark it as having unit subscriptions"),
			opt("a", "attributes", kindText, attributesHelp), keepOption,
		},
	}, {
		name: "updateTopicList", brief: "Creates or updates the topics listed in a file.",
		example: "-c DefaultCluster -f topics.json",
		run:     updateTopicList, oneOf: brokerOrCluster,
		options: []option{
			brokerOption, mastersOption, required("f", "filename", kindName, "JSON array of topics, or an export"),
		},
	}, {
		name: "updateTopicPerm", brief: "Makes a topic readable, writable or both.",
		example: "-c DefaultCluster -t Orders -p 4",
		run:     updateTopicPerm, anyOf: brokerOrCluster,
		options: []option{brokerOption, mastersOption, topicOption, required("p", "perm", kindInt32, permHelp)},
	}, {
		name: "deleteTopic", brief: "Deletes a topic from a cluster and from the name servers.",
		example: "-c DefaultCluster -t Orders",
		loss:    deleteTopicLoss,
		run:     deleteTopic, options: []option{topicOption, required("c", "clusterName", kindName, "cluster")},
	}, {
		name: "emptyTopic", brief: "Hides all messages that a topic has now. Castor only.",
		example: "-c DefaultCluster -t Orders",
		loss:    emptyTopicLoss,
		run:     emptyTopic, options: []option{topicOption, required("c", "clusterName", kindName, "cluster")},
	}, {
		name: "updateOrderConf", brief: "Sets, shows or deletes the fixed queue list of an ordered topic.",
		example: "-t Orders -m put -v 'broker-a:8;broker-b:8'",
		loss:    updateOrderConfLoss,
		run:     updateOrderConf,
		options: []option{
			topicOption, required("m", "method", kindText, "put, get or delete"),
			opt("v", "orderConf", kindText, "with put, broker:queues;broker:queues"), addedJSON,
		},
	}}
}

// The default numbers of queues of updateTopic, and of an entry in the file of updateTopicList.
const defaultQueues, defaultListedQueues = 8, 16

// The bits of a topic's system flag, by option.
var topicFlags = map[string]int32{"u": 1, "s": 2}

// topicFromOptions returns what the options make of a topic. old is nil for a new one.
func topicFromOptions(v values, old *body.TopicConfigAndQueueMapping) body.TopicConfig {
	c := body.TopicConfig{TopicName: v.text("t"), Perm: rocketmq.PermReadWrite, TopicFilterType: "SINGLE_TAG"}
	fallback := int32(defaultQueues)
	if old != nil {
		c.ReadQueueNums = old.ReadQueueNums
		c.WriteQueueNums = old.WriteQueueNums
		if v.has(keepOption.key()) {
			c = old.TopicConfig
		}
		if v.has(keepOption.key()) || old.MappingDetail != nil { // A static topic's numbers cannot change.
			fallback = 0
		}
	}
	var numbers queueNumbers
	if v.has("r") {
		numbers.Read = new(v.int32("r", 0))
	}
	if v.has("w") {
		numbers.Write = new(v.int32("w", 0))
	}
	if fallback > 0 || numbers != (queueNumbers{}) {
		c.ReadQueueNums, c.WriteQueueNums = numbers.complete(fallback, c.ReadQueueNums, c.WriteQueueNums)
	}
	c.Perm = v.int32("p", c.Perm)
	c.Order = v.bool("o", c.Order)
	for key, bit := range topicFlags {
		if v.bool(key, c.TopicSysFlag&bit != 0) {
			c.TopicSysFlag |= bit
		} else {
			c.TopicSysFlag &^= bit
		}
	}
	return c
}

func topicSettings(c *body.TopicConfig) []setting {
	return []setting{
		{"r", c.ReadQueueNums}, {"w", c.WriteQueueNums}, {"p", c.Perm}, {"o", c.Order},
		{"u", c.TopicSysFlag&topicFlags["u"] != 0}, {"s", c.TopicSysFlag&topicFlags["s"] != 0},
	}
}

// presentTopic returns the topic of -t on a broker, or nil if it is new. If the broker does not tell
// its settings, a topic can still be created or replaced, and the route supplies its numbers of queues.
func (t *tool) presentTopic(g *planner.Group) (*body.TopicConfigAndQueueMapping, error) {
	config, exists := g.Topic(t.opts.text("t"))
	err := g.Unread[adminclient.KindTopic]
	switch {
	case g.Static[config.TopicName]:
		static := &body.TopicQueueMappingDetail{}
		return &body.TopicConfigAndQueueMapping{TopicConfig: config, MappingDetail: static}, nil
	case exists:
		return &body.TopicConfigAndQueueMapping{TopicConfig: config}, nil
	case err == nil:
		return nil, nil
	case adminclient.Code(err) == 0 || t.opts.has(keepOption.key()):
		return nil, err
	case t.opts.has("r") && t.opts.has("w"):
		return nil, nil
	}
	route, routeErr := t.client.Route(t.ctx, t.opts.text("t"))
	if adminclient.Code(routeErr) == code.TopicNotExist {
		return nil, nil
	}
	if routeErr == nil {
		if old := routedTopic(route, g.Addr); old != nil {
			return old, nil
		}
	}
	return nil, fmt.Errorf("give -r and -w, because the topic's present queues are unknown: %w", err)
}

// routedTopic returns what a route says of its topic on a master, or nil if it does not list that address.
func routedTopic(route *body.TopicRouteData, addr string) *body.TopicConfigAndQueueMapping {
	i := slices.IndexFunc(route.BrokerDatas, func(b body.BrokerData) bool { return b.BrokerAddrs[0] == addr })
	for _, q := range route.QueueDatas {
		if i >= 0 && q.BrokerName == route.BrokerDatas[i].BrokerName {
			return &body.TopicConfigAndQueueMapping{TopicConfig: body.TopicConfig{
				ReadQueueNums: q.ReadQueueNums, WriteQueueNums: q.WriteQueueNums, Perm: q.Perm,
				TopicSysFlag: q.TopicSysFlag,
			}}
		}
	}
	return nil
}

func updateTopic(t *tool) error {
	attributes, err := parseAttributes(t.opts.text("a"))
	if err != nil {
		return err
	}
	w := t.editor().ReadTopics(t.ctx, t.opts.text("t"))
	present, ordered := t.requestTopic(w, attributes)
	plan := w.ReadAndPlan(t.ctx, t.client, w.Wanted)
	var cases []change.Case
	if len(ordered) > 0 {
		if err := t.client.CheckRightToOrderLists(t.ctx); err != nil {
			return err
		}
		cases = append(cases, change.WithOrderList)
	}
	var c body.TopicConfig
	err = t.writeTopics(w, plan, func(g *planner.Group, requests []body.TopicConfig) {
		if len(requests) == 0 {
			return
		}
		c = requests[0]
		t.printf("create topic to %s success.\n", g.Addr)
		if old := present[g.Name]; old != nil && !strings.HasPrefix(c.TopicName, rocketmq.LMQPrefix) {
			t.warnOfUnasked(g.Addr, topicSettings(&old.TopicConfig), topicSettings(&c))
		}
	}, cases...)
	if err == nil && len(w.Requests) == 0 {
		err = nothingToKeep(fmt.Sprintf("topic %q", t.opts.text("t")))
	}
	if err == nil && len(ordered) > 0 {
		err = t.putOrderConf(c.TopicName, ordered)
	}
	return t.confirm(err, "%s\n", topicText(&c))
}

// requestTopic adds the requests of updateTopic. It returns, by broker group, the topic as it is and
// the write queues that its fixed list is to get.
func (t *tool) requestTopic(
	w *change.TopicRequests, attributes map[string]string,
) (map[string]*body.TopicConfigAndQueueMapping, map[string]int32) {
	present := map[string]*body.TopicConfigAndQueueMapping{}
	ordered := map[string]int32{}
	keep := t.opts.has(keepOption.key())
	for _, g := range w.Groups {
		old, err := t.presentTopic(g)
		present[g.Name] = old
		w.Fail(g, err)
		hasNothingToKeep := old == nil && keep
		if err != nil || hasNothingToKeep {
			continue
		}
		c := topicFromOptions(t.opts, old)
		c.Attributes = attributes // The broker keeps those that a request omits.
		t.request(w, g, c)
		changesList := !keep || t.opts.has("o") || c.WriteQueueNums != old.WriteQueueNums
		if c.Order && changesList && len(w.Requests[g.Name]) > 0 {
			ordered[g.Name] = c.WriteQueueNums
		}
	}
	return present, ordered
}

// parseAttributes parses "+name=value,-name". The keys of the result keep their signs.
func parseAttributes(s string) (map[string]string, error) {
	changes := map[string]string{}
	for _, item := range cli.SplitList(s, ",") {
		name, value, assigns := strings.Cut(item, "=")
		sign := "-"
		if assigns {
			sign = "+"
		}
		if len(name) < 2 || !strings.HasPrefix(name, sign) {
			return nil, fmt.Errorf("attribute %q is neither +name=value nor -name", item)
		}
		if _, repeated := changes[name]; repeated {
			return nil, fmt.Errorf("attribute %q is repeated", name)
		}
		changes[name] = value
	}
	return changes, nil
}

// putOrderConf stores the queue list of an ordered topic. With -b or --keep it updates the entries of
// the given broker names, and otherwise it replaces the list.
func (t *tool) putOrderConf(topic string, queues map[string]int32) error {
	scope := "cluster"
	counts := map[string]string{}
	if t.opts.has("b") {
		config, err := t.client.BrokerConfig(t.ctx, t.opts.text("b"))
		if err != nil {
			return err
		}
		scope = "broker"
		queues = map[string]int32{config["brokerName"]: slices.Collect(maps.Values(queues))[0]}
	}
	if t.opts.has("b") || t.opts.has(keepOption.key()) {
		current, err := t.client.KV(t.ctx, adminclient.OrderNamespace, topic)
		if err != nil && adminclient.Code(err) != code.QueryNotFound {
			return err
		}
		for _, item := range cli.SplitList(current, ";") {
			name, count, _ := strings.Cut(item, ":")
			counts[name] = count
		}
	}
	for name, count := range queues {
		counts[name] = fmt.Sprint(count)
	}
	var items []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		items = append(items, name+":"+counts[name])
	}
	value := strings.Join(items, ";")
	err := t.client.PutKV(t.ctx, adminclient.OrderNamespace, topic, value)
	return t.confirm(err, "set %s orderConf. isOrder=true, orderConf=[%s]\n", scope, value)
}

func updateOrderConf(t *tool) error {
	topic := t.opts.text("t")
	switch t.opts.text("m") {
	case "put":
		value := t.opts.text("v")
		if value == "" {
			return errors.New("option -m put wants -v")
		}
		for item := range strings.SplitSeq(strings.TrimSuffix(value, ";"), ";") { // As producers read it.
			name, count, _ := strings.Cut(item, ":")
			if _, err := strconv.ParseUint(count, 10, 31); err != nil || name == "" || name != javaTrim(name) {
				return fmt.Errorf("%q is not broker:queues; separate several with semicolons, without blanks", item)
			}
		}
		err := t.client.PutKV(t.ctx, adminclient.OrderNamespace, topic, value)
		return t.confirmOrderConf(err, value, "update orderConf success. topic=[%s], orderConf=[%s]\n", topic, value)
	case "get":
		value, err := t.client.KV(t.ctx, adminclient.OrderNamespace, topic)
		return t.confirmOrderConf(err, value, "get orderConf success. topic=[%s], orderConf=[%s]\n", topic, value)
	case "delete":
		err := t.deleteKV(adminclient.OrderNamespace, topic)
		return t.confirmOrderConf(err, "", "delete orderConf success. topic=[%s]\n", topic)
	}
	return fmt.Errorf("option -m wants put, get or delete, not %q", t.opts.text("m"))
}

// confirmOrderConf is confirm with the queue list that the topic now has.
func (t *tool) confirmOrderConf(err error, list, format string, args ...any) error {
	if err == nil {
		t.printJSON(cli.Object{"topic": t.opts.text("t"), "orderConf": cli.OrNull(list)})
	}
	return t.confirm(err, format, args...)
}

func updateTopicList(t *tool) error {
	e, data, err := t.readExport()
	if err != nil {
		return err
	}
	if e != nil {
		if err := t.importStaticTopics(e.Static); err != nil {
			return err
		}
		return t.importTopics(e)
	}
	topics, given, err := decodeList[body.TopicConfig, queueNumbers](t, t.opts.text("f"), data)
	for i, c := range topics {
		err = cmp.Or(err, checkEntry(t.opts.text("f"), i, c.TopicName))
	}
	if err != nil {
		return err
	}
	return t.putListedTopics(topics, given)
}

// putListedTopics writes topics whose entries in a file have the given numbers of queues.
func (t *tool) putListedTopics(topics []body.TopicConfig, given []queueNumbers) error {
	w := t.editor().ReadTopics(t.ctx, "")
	for _, g := range w.Groups {
		if slices.ContainsFunc(given, func(n queueNumbers) bool { return n.Read == nil || n.Write == nil }) {
			w.Fail(g, g.Unread[adminclient.KindTopic])
		}
		for i, c := range topics {
			old, _ := g.Topic(c.TopicName)
			c.ReadQueueNums, c.WriteQueueNums = given[i].complete(
				defaultListedQueues, old.ReadQueueNums, old.WriteQueueNums)
			t.request(w, g, c)
		}
	}
	plan := w.ReadAndPlan(t.ctx, t.client, w.Wanted)
	var cases []change.Case
	if !w.BrokerRefusesValues(plan) {
		cases = append(cases, change.TakenByBrokers)
	}
	w.AsList = true
	return t.writeTopics(w, plan, func(g *planner.Group, _ []body.TopicConfig) {
		t.printf("submit batch of topic config to %s success, please check the result later.\n", g.Addr)
	}, cases...)
}

func updateTopicPerm(t *tool) error {
	name := t.opts.text("t")
	perm := t.opts.int32("p", 0)
	w := t.editor().ReadTopics(t.ctx, name)
	before := map[string]int32{}
	for _, g := range w.Groups {
		if err := cmp.Or(g.Masterless(), g.Unread[adminclient.KindTopic]); err != nil {
			w.Fail(g, err)
			continue
		}
		c, err := t.client.TopicConfig(t.ctx, g.Addr, name) // It fails in the broker's words for an unknown topic.
		w.Fail(g, err)
		if err == nil && c.Perm != perm {
			before[g.Name] = c.Perm
			c.Perm = perm
			c.Attributes = nil // The broker keeps attributes that a request omits.
			t.request(w, g, c.TopicConfig)
		}
	}
	plan := w.ReadAndPlan(t.ctx, t.client, w.Wanted)
	return t.writeTopics(w, plan, func(g *planner.Group, requests []body.TopicConfig) {
		if len(requests) == 0 {
			t.printf("the topic has the perm %d in %s already\n", perm, g.Addr)
			return
		}
		t.printf("update topic perm from %d to %d in %s success.\n%s.\n",
			before[g.Name], perm, g.Addr, topicText(&requests[0]))
	})
}

func emptyTopic(t *tool) error {
	topic := t.opts.text("t")
	t.change.judged = true
	return t.client.EmptyTopic(t.ctx, t.change.Roster, topic, func(group string, messages int64) {
		t.printf("Hid %d messages of %q on %s.\n", messages, topic, group)
	})
}

// deleteTopic only warns about an unknown topic, because scripts rely on repeatable deletion.
func deleteTopic(t *tool) error {
	topic := t.opts.text("t")
	cluster := t.opts.text("c")
	brokers, routeErr := t.topicBrokers()
	clusters := adminclient.Clusters(brokers)
	if err := t.editor().DeleteTopic(t.ctx, topic); err != nil {
		return err
	}
	isOnlyElsewhere := routeErr == nil && !slices.Contains(clusters, cluster)
	absent := adminclient.Code(routeErr) == code.TopicNotExist || isOnlyElsewhere
	if absent && len(t.change.Missing) == 0 {
		t.warnf("the cluster %s had no topic %q", cluster, topic)
	}
	t.printf("delete topic [%s] from cluster [%s] success.\n", topic, cluster)
	t.printf("delete topic [%s] from NameServer success.\n", topic)
	return nil
}
