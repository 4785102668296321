package twin

import (
	"context"
	"crypto/md5"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const brokerName = "broker-a"

type object = map[string]any

// call makes a request whose header has the given names and values. Like a client, it repeats one that is
// refused for now.
func (s *side) call(c *remoting.Client, addr string, rc code.Request, content any, fields ...any) *remoting.Reply {
	data, isEncoded := content.([]byte)
	if content != nil && !isEncoded {
		data = check.Must(json.Marshal(content))
	}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	for {
		reply := check.Must(c.Call(ctx, addr, rc, headerOf(fields), data))
		isBusy := code.Response(reply.Code) == code.ServiceNotAvailable || code.Response(reply.Code) == code.SystemBusy
		if !isBusy {
			return reply
		}
		if c == s.application && !s.allows(unconfirmedSend) { // A second try could store a second copy.
			panic(reply.Err().Error() + void)
		}
		time.Sleep(time.Second)
	}
}

func headerOf(fields []any) header.Appender {
	var pairs []string
	for _, field := range fields {
		pairs = append(pairs, fmt.Sprint(field))
	}
	return rocketmq.WithFields(nil, pairs...)
}

// must makes a request of the operator that has to succeed.
func (s *side) must(addr string, rc code.Request, content any, fields ...any) *remoting.Reply {
	reply := s.call(s.operator, addr, rc, content, fields...)
	if reply.Err() != nil {
		panic(fmt.Sprint(rc, ": ", reply.Err()))
	}
	return reply
}

func statusOf(reply *remoting.Reply) string {
	if reply.Err() == nil {
		return ok
	}
	return code.Response(reply.Code).String()
}

func text(reply *remoting.Reply, field string) string {
	value, _ := reply.Ext(field)
	return value
}

func number(reply *remoting.Reply, field string) int64 {
	return check.Must(strconv.ParseInt(text(reply, field), 10, 64))
}

func records(data []byte) (list []message.View) {
	for _, d := range check.Must(convert.ParseRecords(data)) {
		list = append(list, d.Record)
	}
	return list
}

func (s *side) idOf(body string) string { return fmt.Sprintf("%X", md5.Sum([]byte(s.topic+body))) }

// varying lists the properties whose values are times, addresses or places in the log.
var varying = strings.Fields(`1ST_POP_TIME POP_CK TIMER_DELIVER_MS TIMER_OUT_MS TIMER_ENQUEUE_MS TIMER_DEQUEUE_MS
	BORN_TIMESTAMP __BORNHOST ORIGIN_MESSAGE_ID`)

func (s *side) describeProperties(body string, properties map[string]string) (text string) {
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		switch {
		case s.isListed(name, properties):
		case slices.Contains(varying, name):
			text += " " + name
		default:
			text += " " + name + "=" + strings.ReplaceAll(properties[name], s.idOf(body), "id")
		}
	}
	return text
}

func (s *side) describe(v *message.View) string {
	return fmt.Sprintf("%s at=%s/%d/%d flags=%d/%d retries=%d%s", v.Body(), v.Topic(), v.QueueID(), v.QueueOffset(),
		v.Flag(), v.SysFlag(), v.ReconsumeTimes(), s.describeProperties(string(v.Body()), v.Properties().Map()))
}

func sendFields(topic string, queue, sysFlag int, properties string) []any {
	return []any{"a", "producers", "b", topic, "c", "TBW102", "d", 4, "e", queue, "f", sysFlag,
		"g", time.Now().UnixMilli(), "h", 7, "i", properties, "n", brokerName}
}

type remotingProducer struct{ *side }

func (p remotingProducer) properties(m outgoing, more ...string) (props []byte) {
	more = append(more, "UNIQ_KEY", p.idOf(m.body), "KEYS", "k "+m.body, "WAIT", "true", "city", "杭州")
	if m.tag != "" {
		more = append(more, "TAGS", m.tag, "lane", m.tag)
	}
	for pair := range slices.Chunk(more, 2) {
		props = message.AppendProp(props, pair[0], pair[1])
	}
	return props
}

func (p remotingProducer) send(how string, queue int, list []outgoing) (string, func(string) string) {
	m := list[0]
	rc, data, sysFlag, props := code.SendMessageV2, []byte(m.body), 0, p.properties(m)
	switch how {
	case "batch":
		rc, data, props = code.SendBatchMessage, nil, message.AppendProp(nil, "WAIT", "true")
		for _, m := range list {
			data = message.AppendBatchItem(data, 7, []byte(m.body), p.properties(m))
		}
	case "half":
		sysFlag, props = 4, p.properties(m, "TRAN_MSG", "true", "PGROUP", "producers")
	case "delayed":
		props = p.properties(m, "DELAY", "1")
	case "timer", "recalled":
		props = p.properties(m, "TIMER_DELIVER_MS", fmt.Sprint(m.due.UnixMilli()))
	}
	fields := append(sendFields(p.topic, queue, sysFlag, string(props)), "j", 0, "m", how == "batch")
	sent := p.call(p.application, p.Broker, rc, data, fields...)
	if isStored := how == "plain" || how == "batch"; isStored && sent.Err() == nil {
		p.note("stored at %s/%s", text(sent, "queueId"), text(sent, "queueOffset"))
	}
	return statusOf(sent), func(how string) string {
		if how == "recall" {
			return statusOf(p.call(p.application, p.Broker, code.RecallMessage, nil, "producerGroup", "producers",
				"topic", p.topic, "recallHandle", text(sent, "recallHandle"), "bname", brokerName))
		}
		_, offset, err := message.ParseID(text(sent, "msgId"))
		return statusOf(p.call(p.application, p.Broker, code.EndTransaction, nil, "producerGroup", "producers",
			"topic", p.topic, "tranStateTableOffset", text(sent, "queueOffset"), "msgId", p.idOf(m.body),
			"commitLogOffset", check.Must(offset, err), "transactionId", text(sent, "transactionId"),
			"commitOrRollback", map[string]int{"commit": 8, "rollback": 12}[how], "fromTransactionCheck", false))
	}
}

// orders counts the resets that brokers send to a client. Java's client resumes a suspended consumer after each.
type orders struct{ resets atomic.Int32 }

func (*orders) Opened(*remoting.Conn)    {}
func (*orders) BurstEnd()                {}
func (*orders) Closed(*remoting.Conn)    {}
func (*orders) Answered(remoting.Answer) {}

func (o *orders) Serve(r *remoting.Request) {
	if code.Request(r.Code) == code.ResetConsumerClientOffset {
		o.resets.Add(1)
	}
	r.Reply(code.RequestCodeNotSupported, "", nil, nil)
}

// remotingMember is the part of a remoting consumer that belongs to its group.
type remotingMember struct {
	*side
	id      string
	client  *remoting.Client // Nil while it is disconnected.
	brokers map[string]bool  // Those that have had its heartbeat.
	beatAt  time.Time
	orders  orders
}

func (m *remotingMember) announce() {
	if m.client == nil {
		m.client, m.brokers = m.dial(m.User, &m.orders), map[string]bool{}
		context.AfterFunc(m.ctx, m.client.Close)
	}
	codes := []int{}
	for _, tag := range m.filter.tags() {
		codes = append(codes, int(tag[0]))
	}
	subscriptions := []object{{
		"topic": m.topic, "subString": m.filter, "expressionType": m.filter.kind(), "subVersion": m.version,
		"tagsSet": append([]string{}, m.filter.tags()...), "codeSet": codes,
	}}
	consumeType := "CONSUME_ACTIVELY"
	if m.kind != litePull {
		consumeType = "CONSUME_PASSIVELY"
	}
	if m.kind == push || m.kind == orderly || !m.pulls() && m.allows(followingRetries) {
		subscriptions = append(subscriptions, object{
			"topic": message.RetryPrefix + m.group, "subString": "*", "expressionType": "TAG", "subVersion": m.version,
		})
	}
	model := "CLUSTERING"
	if m.kind == broadcast {
		model = "BROADCASTING"
	}
	beat := object{"clientID": m.id, "consumerDataSet": []object{{
		"groupName": m.group, "consumeType": consumeType, "messageModel": model,
		"consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET", "subscriptionDataSet": subscriptions,
	}}}
	for _, addr := range m.brokerAddrs() {
		m.brokers[addr] = true
		m.unlessCrashed(addr, func() { check.Must(0, m.call(m.client, addr, code.HeartBeat, beat).Err()) })
	}
	m.beatAt = time.Now()
}

// unlessCrashed makes a request to a replica. Like a client, it passes over one that has been killed while a route
// still lists it. The address that serves the clients must always answer.
func (m *remotingMember) unlessCrashed(addr string, request func()) {
	failure := attempt(request)
	err, _ := failure.(error)
	_, isAnswer := errors.AsType[*code.Error](err)
	hasCrashed := err != nil && !isAnswer && addr != m.Broker
	if failure != nil && !hasCrashed {
		panic(failure)
	}
}

func (m *remotingMember) beatIfDue() {
	if time.Since(m.beatAt) > 30*time.Second {
		m.announce()
	}
}

func (m *remotingMember) disconnect(goodbye bool) {
	for addr := range m.brokers {
		if goodbye {
			m.unlessCrashed(addr, func() {
				m.call(m.client, addr, code.UnregisterClient, nil, "clientID", m.id, "consumerGroup", m.group)
			})
		}
	}
	if !goodbye { // Otherwise the process lives on, with other clients.
		m.client.Close()
	}
	m.client = nil
}

func (s *side) memberIDs(c *remoting.Client) []string {
	var list struct{ ConsumerIDList []string }
	if reply := s.call(c, s.Broker, code.GetConsumerListByGroup, nil, "consumerGroup", s.group); reply.Err() == nil {
		check.Must(0, json.Unmarshal(reply.Body, &list))
	}
	slices.Sort(list.ConsumerIDList)
	return list.ConsumerIDList
}

// popper is a push consumer in POP mode.
type popper struct{ remotingMember }

func (p *popper) rebalance() []int {
	p.beatIfDue()
	return []int{0, 1, 2}[:p.readQueues]
}

func (p *popper) poll(queue, limit int, wait time.Duration) func() ([]delivery, string, bool) {
	client, f := p.client, p.filter
	return func() (got []delivery, _ string, _ bool) {
		reply := p.call(client, p.Broker, code.PopMessage, nil, "consumerGroup", p.group, "topic", p.topic,
			"queueId", queue, "maxMsgNums", limit, "invisibleTime", leaseTime.Milliseconds(), "initMode", 0,
			"pollTime", wait.Milliseconds(), "bornTime", time.Now().UnixMilli()+bornAhead(wait),
			"expType", f.kind(), "exp", f, "order", p.popsInOrder())
		if rc := code.Response(reply.Code); rc == code.PollingTimeout || rc == code.PullNotFound {
			return nil, ok, false
		} else if rc != code.Success {
			return nil, statusOf(reply), false
		}
		var h header.PopMessageResponse
		starts := map[receipt.Source]int64{}
		check.Must(0, reply.Decode(&h))
		for _, d := range check.Must(convert.ParsePop(&h, reply.Body, brokerName, p.group)) {
			handle := check.Must(convert.ParseHandle(d.Handle)).Handle
			if _, isKnown := starts[handle.Source]; !isKnown {
				starts[handle.Source] = handle.Offset
			}
			handle.StartOffset = starts[handle.Source]
			one := delivery{queue, f, fmt.Sprint(p.describe(&d.Record), " deliveries=", d.Retries), p.finisher(handle)}
			if handle.Source != receipt.Original {
				one.queue = -1
			}
			if f.passes(string(d.Record.Properties().Lookup(message.PropTags))) {
				got = append(got, one)
			} else {
				one.finish("ack")
			}
		}
		return got, ok, true
	}
}

// bornAhead keeps a busy broker of Apache from dropping a pop that does not wait as too old.
func bornAhead(wait time.Duration) int64 {
	if wait > 0 {
		return 0
	}
	return timeout.Milliseconds()
}

func (p *popper) finisher(h receipt.Handle) func(string) string {
	return func(how string) string {
		fields := []any{"consumerGroup", p.group, "topic", h.Source.Topic(p.group, p.topic), "queueId", h.QueueID,
			"offset", h.Offset, "extraInfo", h}
		invisible, changes := map[string]time.Duration{"retry": shortLease, "extend": leaseTime}[how]
		if !changes {
			return statusOf(p.call(p.application, p.Broker, code.AckMessage, nil, fields...))
		}
		reply := p.call(p.application, p.Broker, code.ChangeMessageInvisibleTime, nil,
			append(fields, "invisibleTime", invisible.Milliseconds())...)
		if reply.Err() == nil {
			h.StartOffset = h.Offset
			h.PopTimeMs, h.InvisibleMs = number(reply, "popTime"), number(reply, "invisibleTime")
			h.ReviveQueue = int32(number(reply, "reviveQid"))
		}
		return statusOf(reply)
	}
}
