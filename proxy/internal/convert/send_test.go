package convert

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting/body"
)

const ok = mqv2.Code_OK

var from = netip.MustParseAddrPort("127.0.0.3:1")

func codeOf(err error) mqv2.Code {
	if err == nil {
		return ok
	}
	return err.(*mqv2.Error).Code
}

// parse reads the text format of protocol buffers.
func parse[T any, P interface {
	*T
	proto.Message
}](text string) P {
	m := P(new(T))
	return check.Must(m, prototext.Unmarshal([]byte(text), m))
}

func same(t *testing.T, got proto.Message, text string) {
	t.Helper()
	want := got.ProtoReflect().Type().New().Interface()
	check.NoError(t, prototext.Unmarshal([]byte(text), want))
	if !proto.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func gzipped(size int) []byte {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := w.Write(make([]byte, size))
	return check.Must(&packed, errors.Join(err, w.Close())).Bytes()
}

// toBroker translates a valid message with the changes in text, at the time 100 s.
func toBroker(text string, limits conf.ProxyMessaging, change ...func(*mqv2.Message)) (*Outgoing, error) {
	m := parse[mqv2.Message](`topic{name:"t"} body:"x" system_properties{message_id:"id"}`)
	proto.Merge(m, parse[mqv2.Message](text))
	for _, f := range change {
		f(m)
	}
	return ToBroker(m, &limits, from, time.Unix(100, 0))
}

func system(text string) string { return "system_properties{" + text + "}" }

func property(name, value string) string {
	return fmt.Sprintf("user_properties{key:%q value:%q}", name, value)
}

var tight = conf.ProxyMessaging{
	MaxMessageSize: 100, MaxUserPropertySize: 10, UserPropertyMaxNum: 2, MaxMessageGroupSize: 3,
	MaxDelayMs: 1000, MaxRecoverySeconds: 5, MaxLiteTopicSize: 4,
}

func TestMessageLimits(t *testing.T) {
	sized := property("a", "12") + property("b", "3")
	for want, texts := range map[mqv2.Code][]string{
		ok: {
			`body:"` + strings.Repeat("x", 100) + `"`, sized + system(`tag:"t" keys:"12" keys:"34"`),
			system(`message_group:"12"`), system(`delivery_timestamp{seconds:101}`), system(`priority:0`),
			system(`orphaned_transaction_recovery_duration{seconds:5}`), system(`lite_topic:"a-_1"`),
		},
		mqv2.Code_MESSAGE_BODY_TOO_LARGE: {`body:"` + strings.Repeat("x", 101) + `"`},
		mqv2.Code_MESSAGE_PROPERTIES_TOO_LARGE: {
			sized + property("c", ""), sized + system(`tag:"t" keys:"12" keys:"345"`),
		},
		mqv2.Code_ILLEGAL_MESSAGE_PROPERTY_KEY: {
			property("DELAY", "1"), property("__BORNHOST", ""), property("a\x01", "b"), property("a", "\x02"),
		},
		mqv2.Code_ILLEGAL_MESSAGE_TAG:   {system(`tag:" "`), system(`tag:"a|b"`), system(`tag:"a\n"`)},
		mqv2.Code_ILLEGAL_MESSAGE_KEY:   {system(`keys:"a" keys:" "`), system(`keys:"a\n"`)},
		mqv2.Code_ILLEGAL_MESSAGE_ID:    {system(`message_id:" "`), system(`message_id:"a\n"`)},
		mqv2.Code_ILLEGAL_MESSAGE_GROUP: {system(`message_group:" "`), system(`message_group:"123"`)},
		mqv2.Code_ILLEGAL_DELIVERY_TIME: {
			system(`delivery_timestamp{seconds:101 nanos:1000000}`), system(`delivery_timestamp{nanos:-1}`),
		},
		mqv2.Code_BAD_REQUEST: {
			system(`orphaned_transaction_recovery_duration{seconds:6}`), system(`born_host:"\n"`),
			system(`trace_context:"\n"`), system(`priority:-1`),
		},
		mqv2.Code_NOT_IMPLEMENTED: {`user_properties{key:"INNER_NUM" value:"2"}`},
		mqv2.Code_ILLEGAL_LITE_TOPIC: {
			system(`lite_topic:"a$b"`), system(`lite_topic:"é"`), system(`lite_topic:" "`), system(`message_type:LITE`),
			system(`lite_topic:"12345"`),
		},
	} {
		for _, text := range texts {
			_, err := toBroker(text, tight)
			check.Equal(t, text, codeOf(err), want)
		}
	}
	_, err := toBroker("", tight, func(m *mqv2.Message) { m.Body = nil })
	check.Equal(t, "no body", codeOf(err), mqv2.Code_MESSAGE_BODY_EMPTY)
	_, err = toBroker("", tight, func(m *mqv2.Message) { m.SystemProperties = nil })
	check.Equal(t, "no id", codeOf(err), mqv2.Code_ILLEGAL_MESSAGE_ID)

	check.Must(toBroker(system(`message_group:"long" delivery_timestamp{seconds:9999}
		orphaned_transaction_recovery_duration{seconds:9999}`), conf.ProxyMessaging{MaxMessageSize: 1}))
}

func TestPropertiesFitARecord(t *testing.T) {
	traced := func(n int) (*Outgoing, error) {
		return toBroker(system(`trace_context:"`+strings.Repeat("x", n)+`"`), tight)
	}
	room := message.MaxProperties - len(check.Must(traced(30_000)).Header.Properties) + 30_000
	check.Must(traced(room))
	_, err := traced(room + 1)
	check.Equal(t, "status", codeOf(err), mqv2.Code_MESSAGE_PROPERTIES_TOO_LARGE)
}

func TestAGzipBodyIsStoredExpandedOrAsItWasSent(t *testing.T) {
	send := func(body []byte) *Outgoing {
		return check.Must(toBroker(system("body_encoding:GZIP"), tight, func(m *mqv2.Message) { m.Body = body }))
	}
	out := send(gzipped(100))
	check.Equal(t, "size and flag", fmt.Sprint(len(out.Body), out.Header.SysFlag), "100 0")
	const zlibOfA = "x\x9cK\x04\x00\x00b\x00b"
	check.Equal(t, "zlib", string(send([]byte(zlibOfA)).Body), "a")
	for name, body := range map[string][]byte{
		"no gzip": []byte("text"), "cut": gzipped(100)[:15], "too large": gzipped(101), "empty": gzipped(0),
		"more after gzip": append(gzipped(1), "more"...), "more after zlib": []byte(zlibOfA + "more"),
	} {
		out := send(body)
		check.Equal(t, name+": stored", string(out.Body), string(body))
		stored := delivery(message.Draft{SysFlag: out.Header.SysFlag, Body: out.Body}, "")
		m := ToClient(stored, nil, tight.MaxMessageSize)
		check.Equal(t, name+": delivered", string(m.Body), string(body))
		check.Equal(t, name+": encoding", m.SystemProperties.BodyEncoding, mqv2.Encoding_GZIP)
	}
}

func TestToBroker(t *testing.T) {
	const usual = "UNIQ_KEY=id PGROUP=t BORN_TIMESTAMP=100000 __BORNHOST=127.0.0.3:1 RECONSUME_TIME=0 "
	full := property("a", "b") + system(`tag:"x" keys:"k" trace_context:"c" born_host:"h" born_timestamp{seconds:2}`)
	for text, want := range map[string]string{
		"": "NORMAL 0 100000 " + usual,
		full: "NORMAL 0 2000 a=b UNIQ_KEY=id TAGS=x KEYS=k PGROUP=t " +
			"TRACE_CONTEXT=c BORN_TIMESTAMP=2000 __BORNHOST=h RECONSUME_TIME=0",
		system(`priority:2`):                   "PRIORITY 0 100000 " + usual + "_SYS_MSG_PRIORITY_=2",
		system(`message_group:"m" priority:2`): "FIFO 0 100000 " + usual + "__SHARDINGKEY=m _SYS_MSG_PRIORITY_=2",
		system(`message_group:"m" delivery_timestamp{seconds:1}`): "DELAY 0 100000 " + usual +
			"__SHARDINGKEY=m TIMER_DELIVER_MS=1000",
		system(`message_type:TRANSACTION`): "TRANSACTION 4 100000 " + usual + "TRAN_MSG=true",
		system(`message_type:TRANSACTION orphaned_transaction_recovery_duration{seconds:3}`): "TRANSACTION 4 100000 " +
			usual + "TRAN_MSG=true CHECK_IMMUNITY_TIME_IN_SECONDS=3",
	} {
		out := check.Must(toBroker(text, tight))
		got := fmt.Sprint(out.Type, out.Header.SysFlag, out.Header.BornTimestamp, " ",
			strings.NewReplacer("\x01", "=", "\x02", " ").Replace(out.Header.Properties))
		sorted := func(s string) string { return fmt.Sprint(slices.Sorted(strings.FieldsSeq(s))) }
		check.Equal(t, text, sorted(got), sorted(want))
		check.Equal(t, "names", out.Header.Topic+out.Header.ProducerGroup, "tt")
	}
}

func TestNames(t *testing.T) {
	long := func(prefix string, n int) string { return prefix + strings.Repeat("x", n-len(prefix)) }
	for name, want := range map[string][2]bool{ // As a topic, and as a group.
		"aZ09%|_-": {true, true}, "": {}, "a b": {}, "a.b": {}, "é": {}, "\x7f": {},
		long("", 120): {true, true}, long("", 121): {true, false}, long("", 127): {true, false}, long("", 128): {},
		long("%RETRY%", 255): {true, false}, long("%DLQ%", 255): {true, false}, long("%DLQ%", 256): {},
		"TBW102": {false, true}, "RMQ_SYS_TRANS_HALF_TOPIC": {false, true}, "rmq_sys_x": {false, true},
		"CID_RMQ_SYS_x": {true, false},
	} {
		r, valid := &mqv2.Resource{Name: name}, &mqv2.Resource{Name: "x"}
		got := [2]bool{
			codeOf(CheckNames(r, valid)) != mqv2.Code_ILLEGAL_TOPIC,
			codeOf(CheckNames(valid, r)) != mqv2.Code_ILLEGAL_CONSUMER_GROUP,
		}
		check.Equal(t, name, got, want)
	}
	for n, want := range map[int]mqv2.Code{255: ok, 256: mqv2.Code_ILLEGAL_TOPIC} {
		check.Equal(t, "namespace", codeOf(CheckTopic(&mqv2.Resource{Name: "t", ResourceNamespace: long("", n)})), want)
	}
}

func TestSettings(t *testing.T) {
	cfg := &conf.ProxyMessaging{MaxMessageSize: 9, CheckMessageType: true, PollBatchSize: 5, MaxPollMs: 2000}
	cfg.MaxLiteTopicSize = 7
	same(t, Settings(parse[mqv2.Settings]("publishing{}"), nil, cfg), `metric{}
		publishing{max_body_size:9 validate_message_type:true}
		backoff_policy{max_attempts:3 exponential_backoff{initial{nanos:10000000} max{seconds:1} multiplier:2}}`)

	asked := parse[mqv2.Settings](`subscription{} access_point{scheme:IPv6}`)
	group := &body.SubscriptionGroupConfig{ConsumeMessageOrderly: true, RetryMaxTimes: 2}
	same(t, Settings(asked, group, cfg).GetSubscription(),
		"fifo:true receive_batch_size:5 long_polling_timeout{seconds:2} "+
			"lite_subscription_quota:2000 max_lite_topic_size:7")
	same(t, asked.GetSubscription(), "")
	policy := func(p body.GroupRetryPolicy) *mqv2.RetryPolicy {
		group.GroupRetryPolicy = p
		return Settings(asked, group, cfg).BackoffPolicy
	}
	listed := &body.CustomizedRetryPolicy{Next: []int64{1000, 3000}}
	same(t, policy(body.GroupRetryPolicy{CustomizedRetryPolicy: listed}),
		"max_attempts:3 customized_backoff{next{seconds:1} next{seconds:3}}")
	for _, unset := range []*body.CustomizedRetryPolicy{nil, {}} {
		delays := policy(body.GroupRetryPolicy{CustomizedRetryPolicy: unset}).GetCustomizedBackoff().Next
		check.Equal(t, "default delays", len(delays), 18)
	}
	same(t, policy(body.GroupRetryPolicy{Type: body.RetryExponential}),
		"max_attempts:3 exponential_backoff{initial{seconds:5} max{seconds:7200} multiplier:2}")
	own := &body.ExponentialRetryPolicy{Initial: 1000, Max: 2000, Multiplier: 3}
	same(t, policy(body.GroupRetryPolicy{Type: body.RetryExponential, ExponentialRetryPolicy: own}),
		"max_attempts:3 exponential_backoff{initial{seconds:1} max{seconds:2} multiplier:3}")
	for retries, want := range map[int32]int32{-1: 1, 0: 1, 16: 17, math.MaxInt32: math.MaxInt32} {
		check.Equal(t, "attempts", MaxAttempts(&body.SubscriptionGroupConfig{RetryMaxTimes: retries}), want)
	}

	for keys, want := range map[[2]string]string{
		{"off", "host:1"}: "", {"on", "host"}: "", {"on", "host:65536"}: "",
		{"proxy", ""}:         "on:true endpoints{scheme:IPv6}",
		{"on", "host:65535"}:  `on:true endpoints{scheme:DOMAIN_NAME addresses{host:"host" port:65535}}`,
		{"on", "127.0.0.1:1"}: `on:true endpoints{scheme:IPv4 addresses{host:"127.0.0.1" port:1}}`,
		{"on", "[::1]:1"}:     `on:true endpoints{scheme:IPv6 addresses{host:"::1" port:1}}`,
	} {
		cfg.MetricCollectorMode, cfg.MetricCollectorAddress = keys[0], keys[1]
		same(t, Settings(asked, group, cfg).Metric, want)
	}
}
