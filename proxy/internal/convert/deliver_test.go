package convert

import (
	"cmp"
	"crypto/md5"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting/header"
)

// record encodes a message at offset 3 of queue 1, and at 256 in the CommitLog. Its properties are
// given as name=value, separated by commas.
func record(d message.Draft, props string) []byte {
	d.Topic, d.QueueID, d.BornHost, d.StoreHost, d.BornTimestamp = cmp.Or(d.Topic, "t"), 1, from, from, 1000
	d.Properties = []byte(strings.NewReplacer("=", "\x01", ",", "\x02").Replace(props))
	return check.Must(&d, d.Prepare()).Encode(nil, 3, 256, 2000)
}

func delivery(d message.Draft, props string) *Delivery {
	return &check.Must(ParseRecords(record(d, props)))[0]
}

func TestToClient(t *testing.T) {
	const usual = `body_encoding:IDENTITY born_timestamp{seconds:1} store_timestamp{seconds:2} store_host:"127.0.0.3:1"
		queue_id:1 queue_offset:3 delivery_attempt:3 body_digest{type:MD5 checksum:"9DD4E461268C8034F5C8564E155C67A6"}
		message_id:"7F000003000000010000000000000100" born_host:"127.0.0.3" message_type:NORMAL`
	for props, changes := range map[string]string{
		"": "",
		"UNIQ_KEY=id,TAGS=a\xff,KEYS=k l,__BORNHOST=h": `message_id:"id" tag:"a\ufffd" keys:"k" keys:"l" born_host:"h"`,
		"__SHARDINGKEY=m,TRACE_CONTEXT=c":              `message_type:FIFO message_group:"m" trace_context:"c"`,
		"TIMER_OUT_MS=5000":                            `delivery_timestamp{seconds:5}`,
		"TIMER_OUT_MS=5000,TIMER_DELIVER_MS=4000":      `message_type:DELAY delivery_timestamp{seconds:4}`,
		"TIMER_DELIVER_MS=4000,TIMER_OUT_MS=5000":      `message_type:DELAY delivery_timestamp{seconds:4}`,
		"TIMER_DELIVER_MS=x":                           `message_type:DELAY`,
		"TIMER_OUT_MS=-5000":                           `delivery_timestamp{}`,
		"TIMER_OUT_MS=999999999999999":                 `delivery_timestamp{seconds:253402300799 nanos:999000000}`,
		"_SYS_MSG_PRIORITY_=2":                         `message_type:PRIORITY priority:2`,
		"_SYS_MSG_PRIORITY_=x":                         `message_type:PRIORITY`,
		"BORN_TIMESTAMP=7000":                          `born_timestamp{seconds:7}`,
		"TRAN_MSG=false":                               "",
		"TRAN_MSG=true,DELAY=1":                        `message_type:TRANSACTION`,
		"DLQ_ORIGIN_TOPIC=o,DLQ_ORIGIN_MESSAGE_ID=i":   `dead_letter_queue{topic:"o" message_id:"i"}`,
	} {
		want := parse[mqv2.SystemProperties](usual)
		proto.Merge(want, parse[mqv2.SystemProperties](changes))
		m := ToClient(delivery(message.Draft{Body: []byte("x"), ReconsumeTimes: 2}, props), nil, 1)
		same(t, m.SystemProperties, prototext.Format(want))
	}
	d := delivery(message.Draft{}, "a=1,REAL_TOPIC=t,b\xff=\xff,CASTOR_POP_ORIGIN=x,ORIGIN_GROUP=g")
	d.Handle = "handle"
	m := ToClient(d, nil, 1)
	check.Equal(t, "user properties", fmt.Sprint(m.UserProperties), "map[a:1 b\uFFFD:\uFFFD]")
	check.Equal(t, "handle", m.SystemProperties.GetReceiptHandle(), "handle")
}

func TestABodyIsExpandedUpToTheLimit(t *testing.T) {
	d := delivery(message.Draft{SysFlag: message.FlagCompressed, Body: gzipped(100)}, "")
	for limit, want := range map[int32]struct {
		body     []byte
		encoding mqv2.Encoding
	}{100: {make([]byte, 100), mqv2.Encoding_IDENTITY}, 99: {gzipped(100), mqv2.Encoding_GZIP}} {
		m := ToClient(d, nil, limit)
		check.Equal(t, "body", string(m.Body), string(want.body))
		check.Equal(t, "encoding", m.SystemProperties.BodyEncoding, want.encoding)
		check.Equal(t, "digest", m.SystemProperties.BodyDigest.Checksum, fmt.Sprintf("%X", md5.Sum(want.body)))
	}
}

func TestParsePop(t *testing.T) {
	for _, c := range []struct {
		topic, props string
		reviveQueue  int32
		counts, want string
	}{
		{want: "3 5 60 0 0 a 1 3 256, 2"},
		{topic: "%RETRY%g_t", want: "3 5 60 0 1 a 1 3 256, 2"},
		{props: "POP_CK=3 5 60 0 2 a 1 3", want: "3 5 60 0 2 a 1 3 256, 2"},
		{props: "POP_CK=3 4 60 0 2 a 1 3", want: "3 5 60 0 0 a 1 3 256, 2"},
		{props: "POP_CK=damaged", want: "3 5 60 0 0 a 1 3 256, 2"},
		{reviveQueue: 999, counts: "0 qo1%30 9;0 qo1%3 7;0 1 8", want: "3 5 60 999 0 a 1 3 256, 7"},
		{reviveQueue: 999, counts: "0 qo1%4 9", want: "3 5 60 999 0 a 1 3 256, 0"},
	} {
		h := &header.PopMessageResponse{PopTime: 5, InvisibleTime: 60, ReviveQid: c.reviveQueue}
		h.OrderCountInfo = c.counts
		retried := record(message.Draft{Topic: c.topic, ReconsumeTimes: 2}, c.props)
		data := append(record(message.Draft{}, ""), retried...)
		d := check.Must(ParsePop(h, data, "a", "g"))[1]
		check.Equal(t, "handle and retries", fmt.Sprint(d.Handle, ", ", d.Retries), c.want)
		_, err := ParsePop(h, data[:len(data)-1], "a", "g")
		check.Equal(t, "a cut record is refused", err != nil, true)
	}
}

func TestHandles(t *testing.T) {
	withLength := func(n int) string { return "3 5 60 0 0 " + strings.Repeat("a", n-17) + " 1 3 9" }
	for text, logOffset := range map[string]int64{
		"3 5 60 0 0 a 1 0 256": 256, "3 5 60 0 0 a 1 3": -1, withLength(1024): 9,
	} {
		check.Equal(t, text, check.Must(ParseHandle(text)).LogOffset, logOffset)
	}
	for _, text := range []string{"", "3 5 60 0 0 a 1", "3 5 60 0 0 a 1 3 x", "x 5 60 0 0 a 1 3 9", withLength(1025)} {
		_, err := ParseHandle(text)
		check.Equal(t, text, codeOf(err), mqv2.Code_INVALID_RECEIPT_HANDLE)
	}
	check.Equal(t, "transaction", check.Must(ParseTransaction("1:2:a:b")), Transaction{1, 2, "a:b"})
	for _, text := range []string{"1:2", "-1:2:a", "1:x:a", "9223372036854775808:2:a"} {
		_, err := ParseTransaction(text)
		check.Equal(t, text, codeOf(err), mqv2.Code_INVALID_TRANSACTION_ID)
	}
}

func TestFilters(t *testing.T) {
	for text, want := range map[string]string{ // Aa and BB have the same hash.
		"":                          "TAG * [] [] true true",
		`expression:"Aa"`:           "TAG Aa [Aa] [2112] true false",
		`type:SQL expression:"a>1"`: "SQL92 a>1 [] [] true true",
	} {
		f := check.Must(ParseFilter(parse[mqv2.FilterExpression](text)))
		accepts := func(tag string) bool { return f.Accepts(&delivery(message.Draft{}, "TAGS="+tag).Record) }
		s := f.Subscription("t", 1)
		check.Equal(t, text,
			fmt.Sprintln(s.ExpressionType, s.SubString, s.TagsSet, s.CodeSet, accepts("Aa"), accepts("BB")), want+"\n")
	}
	_, err := ParseFilter(parse[mqv2.FilterExpression](`type:SQL expression:"("`))
	check.Equal(t, "status", codeOf(err), mqv2.Code_ILLEGAL_FILTER_EXPRESSION)
}
