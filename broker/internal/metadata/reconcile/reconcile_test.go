package reconcile

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func TestJudge(t *testing.T) {
	down, asking := groupView{member: true}, groupView{member: true, pending: true}
	starting, hasNews := groupView{member: true, caughtUp: true}, groupView{member: true, hasNews: true, serving: true}
	doubting := groupView{member: true, caughtUp: true, serving: true}
	hasServed := groupView{member: true, caughtUp: true, serving: true, checked: true}
	for name, c := range map[string]struct {
		groups []groupView
		want   string
	}{
		"alone":                         {nil, "true false"},
		"a stranger has not been asked": {[]groupView{{pending: true}}, "false false"},
		"nobody answers":                {[]groupView{down}, "false false"},
		"the only other one refuses":    {[]groupView{{member: true, refuses: true}}, "true false"},
		"one runs":                      {[]groupView{hasServed, down}, "true true"},
		"one runs, one has more":        {[]groupView{hasServed, hasNews}, "false false"},
		"one runs, one was not asked":   {[]groupView{hasServed, asking}, "false false"},
		"all start together":            {[]groupView{starting, starting}, "true true"},
		"two of three start":            {[]groupView{starting, down}, "false false"},
		"one has given up waiting":      {[]groupView{doubting, down}, "true false"},
		"only a stranger runs": {[]groupView{{caughtUp: true, serving: true, checked: true}, down},
			"false false"},
		"the own master serves": {[]groupView{{own: true, caughtUp: true, serving: true, checked: true}, down},
			"true true"},
		"the own master waits":          {[]groupView{{own: true, caughtUp: true}, down}, "false false"},
		"the own master has given up":   {[]groupView{{own: true, caughtUp: true, serving: true}, down}, "true false"},
		"the own master has gone ahead": {[]groupView{{own: true, hasNews: true}, hasNews}, "false false"},
	} {
		check.Equal(t, name, fmt.Sprint(decideGate(c.groups)), c.want)
	}
}

func TestEnvelopeProvesBothSides(t *testing.T) {
	ours := newEnvelope(auth.Credentials{AccessKey: "inner", SecretKey: "one"})
	theirs := newEnvelope(auth.Credentials{AccessKey: "inner", SecretKey: "two"})
	request := ours.wrap(question{Group: "secret-name"}, nil)
	reply := ours.wrap(answer{Group: "b"}, request)
	var a answer
	check.NoError(t, ours.unwrap(reply, request, &a))
	check.Equal(t, "answer", a.Group, "b")
	check.Equal(t, "readable", bytes.Contains(request, []byte("secret-name")), false)
	for name, err := range map[string]error{
		"another key":     theirs.unwrap(request, nil, new(question)),
		"no key":          envelope{}.unwrap(request, nil, new(question)),
		"a plain answer":  ours.unwrap(envelope{}.wrap(a, request), request, &a),
		"an older answer": ours.unwrap(reply, ours.wrap(question{}, nil), &a),
	} {
		check.Equal(t, name, errors.Is(err, errOtherKey), true)
	}
}

func TestPagesCarryEveryEntryOnce(t *testing.T) {
	var data []byte
	for i := range 500 { // One family is larger than any page.
		data = definition.Append(data, definition.ID{Kind: definition.Topic, Name: fmt.Sprint("T", i)},
			definition.Entry{Generation: 2, Purged: 2, PurgedMs: 100})
		data = definition.Append(data, definition.ID{Kind: definition.User, Name: "big"},
			definition.Entry{Part: fmt.Sprint("rule", i), Of: 1, Generation: 1})
	}
	for _, name := range []string{"big", "sealed"} {
		data = definition.Append(data, definition.ID{Kind: definition.User, Name: name},
			definition.Entry{Generation: 1})
	}
	table := definition.NewTable()
	check.NoError(t, table.Decode(data))
	s := &Service{deps: Deps{
		Definitions: &definition.Writer{Table: table}, Log: zap.NewNop(), PageBytes: 200,
		Password: func(name string) string { return map[string]string{"big": "pw"}[name] },
	}}
	for proven, want := range map[bool]string{true: "1001 pw 107", false: "500  107"} {
		var news []definition.News
		for at, none := (cursor{}), definition.NewTable().Digests(); at.Bucket < definition.Buckets; {
			var page []byte
			if page, at = s.page(none, at, proven); len(page) > 1000 {
				t.Fatalf("a page has %d bytes", len(page))
			}
			news = check.Must(readEntries(news, page, 7))
		}
		entries, password, purgedMs := 0, "", int64(0)
		for _, n := range news {
			entries, password, purgedMs = entries+len(n.Entries), password+n.Password, max(purgedMs,
				n.Entries[0].PurgedMs)
		}
		check.Equal(t, "entries", fmt.Sprintf("%d %s %d", entries, password, purgedMs), want)
	}
}

func TestAddresses(t *testing.T) {
	info := &body.ClusterInfo{BrokerAddrTable: map[string]body.BrokerData{
		"self":       {Cluster: "C", BrokerAddrs: map[int64]string{0: "s0", 1: "s1"}},
		"whole":      {Cluster: "C", BrokerAddrs: map[int64]string{0: "w0", 1: "w1"}},
		"masterless": {Cluster: "C", BrokerAddrs: map[int64]string{3: "m3", 2: "m2"}},
		"foreign":    {Cluster: "D", BrokerAddrs: map[int64]string{0: "f0"}},
	}}
	check.Equal(t, "of a master", fmt.Sprint(addresses(info, "C", "self", "s0")), "map[masterless:m2 whole:w0]")
	check.Equal(t, "of a follower", addresses(info, "C", "self", "s1")["self"], "s0")
}

func FuzzUnwrap(f *testing.F) {
	f.Add(envelope{}.wrap(answer{Entries: []byte{2, 0, 2}}, nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		var a answer
		if (envelope{}).unwrap(data, nil, &a) != nil {
			a.Entries = data
		}
		if news, err := readEntries(nil, a.Entries, 1); err == nil && len(news) == 0 && len(a.Entries) > 0 {
			t.Errorf("%q holds no entry", a.Entries)
		}
	})
}
