package adminclient

import (
	"bytes"
	"compress/zlib"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/packed"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

func record(t testing.TB, sysFlag int32, data []byte) []byte {
	t.Helper()
	host := netip.MustParseAddrPort("127.0.0.1:40911")
	d := message.Draft{
		Topic: "TopicOrder", SysFlag: sysFlag, BornHost: host, StoreHost: host, Body: data,
		Properties: message.AppendProp(nil, message.PropTags, "Order"),
	}
	if err := d.Prepare(); err != nil {
		t.Fatal(err)
	}
	return d.Encode(nil, 0, 4096, 1)
}

func TestBodiesAreDecompressed(t *testing.T) {
	plain := bytes.Repeat([]byte("hello "), 100)
	pack := func(w interface {
		Write([]byte) (int, error)
		Close() error
	}) {
		if _, err := w.Write(plain); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
	}
	var z, l, s bytes.Buffer
	pack(zlib.NewWriter(&z))
	pack(lz4.NewWriter(&l))
	w, err := zstd.NewWriter(&s)
	if err != nil {
		t.Fatal(err)
	}
	pack(w)
	for name, c := range map[string]struct {
		flag int32
		data []byte
	}{"zlib, old": {0x1, z.Bytes()}, "zlib": {0x301, z.Bytes()}, "lz4": {0x101, l.Bytes()}, "zstd": {0x201,
		s.Bytes()}, "none": {0x300, plain}} {
		got, err := decompress(t, c.flag, c.data, packed.MaxUnpacked)
		if err != nil || !bytes.Equal(got, plain) {
			t.Errorf("%s: %.20q, %v", name, got, err)
		}
		if c.flag&1 != 0 {
			if got, err := decompress(t, c.flag, c.data[:len(c.data)/2], packed.MaxUnpacked); err == nil {
				t.Errorf("%s: half of it is read as %d bytes", name, len(got))
			}
			if _, err := decompress(t, c.flag, plain, packed.MaxUnpacked); err == nil {
				t.Errorf("%s: text is taken for compressed", name)
			}
		}
	}
	list, err := parseMessages(record(t, 0x101, l.Bytes()), Broker{})
	if err != nil || len(list) != 1 || !bytes.Equal(check.Must(list[0].Body()), plain) || list[0].SysFlag() != 0x100 {
		t.Errorf("a record with a compressed body: %v", err)
	}
}

func TestHugeBodiesAreNotInflatedForAList(t *testing.T) {
	var z, s bytes.Buffer
	for _, w := range []io.WriteCloser{zlib.NewWriter(&z), check.Must(zstd.NewWriter(&s))} {
		check.Must(w.Write(make([]byte, packed.MaxUnpacked+1)))
		check.NoError(t, w.Close())
	}
	for flag, compressed := range map[int32][]byte{0x1: z.Bytes(), 0x201: s.Bytes()} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		list := check.Must(parseMessages(bytes.Repeat(record(t, flag, compressed), 3), Broker{}))
		for _, m := range list {
			plain, whole, err := m.Preview(100)
			check.Equal(t, "preview", fmt.Sprint(len(plain), whole, err), "100 false <nil>")
		}
		if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > packed.MaxUnpacked {
			t.Errorf("flag %#x: three previews took %d bytes", flag, after.TotalAlloc-before.TotalAlloc)
		}
		_, whole := list[0].Body()
		_, streamed := list[0].WriteBody(io.Discard)
		for _, err := range []error{whole, streamed} {
			check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "larger than"), true)
		}
	}
}

func TestTracks(t *testing.T) {
	list, err := parseMessages(record(t, 0, []byte("x")), Broker{Name: "broker-a"})
	if err != nil {
		t.Fatal(err)
	}
	m := list[0]
	members := func(subscription string, tags ...string) *body.ConsumerConnection {
		return &body.ConsumerConnection{SubscriptionTable: map[string]body.SubscriptionData{
			"TopicOrder": {ExpressionType: "TAG", SubString: subscription, TagsSet: tags}}}
	}
	at := func(broker string, offset int64) *body.ConsumeStats {
		q := body.MessageQueue{Topic: "TopicOrder", BrokerName: broker}
		return &body.ConsumeStats{OffsetTable: map[body.MessageQueue]body.OffsetWrapper{q: {ConsumerOffset: offset}}}
	}
	for _, c := range []struct {
		want    string
		members *body.ConsumerConnection
		stats   *body.ConsumeStats
	}{
		{"NOT_CONSUME_YET", members("*"), at("broker-a", 0)},
		{"CONSUMED", members("*"), at("broker-a", 1)},
		{"CONSUMED", members("Order || B", "Order", "B"), at("broker-a", 1)},
		{"CONSUMED_BUT_FILTERED", members("A", "A"), at("broker-a", 1)},
		{"NOT_CONSUME_YET", members("*"), at("broker-b", 9)},
		{"UNKNOWN", members("*"), &body.ConsumeStats{
			OffsetTable: map[body.MessageQueue]body.OffsetWrapper{{Topic: "TopicOrder", QueueID: -1}: {}},
		}},
	} {
		if got := trackState(m, c.members, c.stats); got != c.want {
			t.Errorf("%s, want %s", got, c.want)
		}
	}
}

// FuzzMessages uses its input as a response, as a compressed body and as a plain body.
func FuzzMessages(f *testing.F) {
	f.Add([]byte{}, int32(0))
	f.Add(record(f, 0, []byte("x"))[:40], int32(packed.LZ4))
	f.Add(bytes.Repeat(record(f, 0, []byte("x")), 2), int32(packed.Zstd))
	f.Fuzz(func(t *testing.T, data []byte, flag int32) {
		if list, err := parseMessages(data, Broker{}); err == nil {
			size := 0
			for _, m := range list {
				size += int(m.Record.Size())
			}
			if size != len(data) {
				t.Errorf("the messages cover %d of %d bytes", size, len(data))
			}
		}
		if plain, _ := decompress(t, flag|message.FlagCompressed, data, 1024); len(plain) > 1024 {
			t.Errorf("decompressed %d bytes despite the limit", len(plain))
		}
		var compressed bytes.Buffer
		w := zlib.NewWriter(&compressed)
		if _, err := w.Write(data); errors.Join(err, w.Close()) != nil {
			t.Fatal("cannot compress the input")
		}
		response := slices.Concat(record(t, 0, data), record(t, message.FlagCompressed, compressed.Bytes()))
		list, err := parseMessages(response, Broker{})
		if err != nil || len(list) != 2 || !bytes.Equal(check.Must(list[0].Body()), data) ||
			!bytes.Equal(check.Must(list[1].Body()), data) {
			t.Errorf("the round trip gives %d messages, %v", len(list), err)
		}
		if _, err := parseMessages(response[:len(response)-1], Broker{}); err == nil {
			t.Error("a truncated response was accepted")
		}
	})
}

func TestMessageIDHoldsTheTime(t *testing.T) {
	id := newMessageID(time.Date(2026, 11, 2, 0, 0, 1, 0, time.UTC))
	if ms, err := strconv.ParseInt(id[20:28], 16, 64); err != nil || len(id) != 32 || ms != 86_401_000 {
		t.Errorf("id %s holds %d ms", id, ms)
	}
}

// decompress returns up to limit bytes of the body of a message that is stored as data.
func decompress(t *testing.T, sysFlag int32, data []byte, limit int64) ([]byte, error) {
	list, err := parseMessages(record(t, sysFlag&(rocketmq.CompressionType|message.FlagCompressed), data), Broker{})
	if err != nil {
		return nil, err
	}
	plain, _, err := list[0].Preview(int(limit))
	return plain, err
}
