package reconcile

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/projection"
)

// link answers the requests of one service, and counts the bytes.
type link struct {
	answer func(request []byte) ([]byte, error)
	bytes  int
}

func (l *link) Call(
	_ context.Context, _ string, _ code.Request, _ header.Appender, data []byte,
) (*remoting.Reply, error) {
	answer, err := l.answer(data)
	l.bytes += len(data) + len(answer)
	return &remoting.Reply{Command: remoting.Command{Body: answer}}, err
}

type group struct {
	*brokertest.Broker
	*Service
	users *access.Service
	link  link
}

func startGroup(t *testing.T, name string, proven bool) *group {
	users := access.NewState()
	g := &group{Broker: brokertest.New(t, map[string]string{"brokerName": name}, projection.InMemory("users", users))}
	g.users = check.Must(access.New(access.Deps{Config: g.Config, Clock: g.Clock, FS: g.FS, Log: g.Log, State: users}))
	g.users.Connect(g.Journal, g.Definitions, g.Store.Level)
	g.Start()
	no := func() bool { return false }
	g.Service = New(Deps{
		Config: g.Config, Log: g.Log, Journal: g.Journal, Definitions: g.Definitions, Gate: new(Gate),
		Access: g.users, Meta: g.Meta,
		NameServers: func() []string { return nil },
		Transport:   &g.link, Enforced: func() bool { return proven }, Guarded: no, Leaving: no, Follows: no,
		Password: g.users.Password, PageBytes: 4096, Inner: g.users.Inner,
	})
	return g
}

func (g *group) pull(from string) error {
	_, _, err := g.exchange(context.Background(), from, "addr", 0)
	return err
}

func TestIdleTrafficDoesNotGrowWithTheTopics(t *testing.T) {
	a, b := startGroup(t, "a", false), startGroup(t, "b", false)
	a.link.answer = func(request []byte) ([]byte, error) { return b.Answer(request, false, true) }
	b.link.answer = func(request []byte) ([]byte, error) { return a.Answer(request, false, true) }
	for _, n := range []int{1, 500} {
		var topics []body.TopicConfig
		for i := range n {
			topics = append(topics, body.TopicConfig{TopicName: fmt.Sprint("T", i)})
		}
		check.NoError(t, a.Meta.UpdateTopics(topics))
		check.NoError(t, errors.Join(b.pull("a"), a.pull("b"), b.pull("a")))
		check.Equal(t, "names, with the members and their ids", b.Definitions.Table.Names(), n+4)
		b.link.bytes = 0
		if check.NoError(t, b.pull("a")); b.link.bytes > 500 {
			t.Errorf("with %d topics, an idle exchange has %d bytes", n, b.link.bytes)
		}
	}
}

func TestRulesTravelWithoutAPasswordThatCannotBeDecrypted(t *testing.T) {
	a, b := startGroup(t, "a", true), startGroup(t, "b", true)
	b.link.answer = func(request []byte) ([]byte, error) { return a.Answer(request, true, true) }
	caller := new(auth.Caller)
	rule := body.PolicyEntryInfo{Resource: "Topic:T", Actions: []string{"Sub"}, Decision: "Allow"}
	check.NoError(t, a.users.CreateUser(caller, body.UserInfo{Username: "u", Password: "pw"}))
	check.NoError(t, a.users.PutRules(caller, "u", []body.PolicyInfo{{Entries: []body.PolicyEntryInfo{rule}}}))
	check.NoError(t, b.pull("a"))
	check.Equal(t, "rules", b.users.Users()[0].Policy.Len(), 1)
	a.deps.Password = func(string) string { return "" }
	check.NoError(t, a.users.DeleteRules(caller, "u", "", ""))
	check.NoError(t, b.pull("a"))
	check.Equal(t, "rules after the revocation", b.users.Users()[0].Policy.Len(), 0)
}

func TestActingMasterSaysThatItIsUnchecked(t *testing.T) {
	a, b := startGroup(t, "a", false), startGroup(t, "b", false)
	b.link.answer = func(request []byte) ([]byte, error) { return a.Answer(request, false, true) }
	check.NoError(t, b.pull("a"))
	b.checked.Store(false)
	b.Definitions.Forked = func() bool { return true }
	check.Equal(t, "alert", b.Unchecked(), true)
}

func TestBadAnswersAreRefused(t *testing.T) {
	entry := func(kind definition.Kind, name, part, value, password string) []byte {
		e := definition.Entry{Part: part, Generation: 1, Stamp: definition.Stamp{Ms: 1}, Value: value}
		if part != definition.Head {
			e.Of = 1
		}
		return codec.AppendString(definition.Append(nil, definition.ID{Kind: kind, Name: name}, e), password)
	}
	user := entry(definition.User, "u", "", "{}", "pw")
	for want, c := range map[string]struct {
		entries   []byte
		unproven  bool
		group     string
		stalls    bool
		goodStays bool
	}{
		"has not proved":   {entries: user, unproven: true},
		"belongs to \"c\"": {group: "c"},
		"do not advance":   {stalls: true},
		"invalid":          {entries: []byte{2, 0}},
		"has no password":  {entries: entry(definition.User, "u", "", "{}", ""), goodStays: true},
		"neither Allow": {entries: append(user, entry(definition.User, "u", "Custom *", "[{}]", "")...),
			goodStays: true},
		"cannot have the":   {entries: entry(definition.Quota, "Group:G", "timers", "5", ""), goodStays: true},
		"names another":     {entries: entry(definition.Group, "G", "", `{"groupName":"H"}`, ""), goodStays: true},
		"cannot be shared":  {entries: entry(definition.Group, "castor-mirror-x", "", "{}", ""), goodStays: true},
		"unexpected end of": {entries: entry(definition.Topic, "T", "", "{", ""), goodStays: true},
	} {
		g := startGroup(t, "a", !c.unproven)
		a := answer{Group: "b", Root: 1, Next: cursor{Bucket: definition.Buckets}}
		a.Entries = append(entry(definition.Group, "Good", "", `{"groupName":"Good"}`, ""), c.entries...)
		if c.group != "" {
			a.Group = c.group
		}
		if c.stalls {
			a.Next = cursor{}
		}
		g.link.answer = func(request []byte) ([]byte, error) { return envelope{}.wrap(a, request), nil }
		if err := g.pull("b"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		check.Equal(t, want+": adopted", fmt.Sprint(g.Meta.Group("Good") != nil, len(g.users.Users())),
			fmt.Sprint(c.goodStays, 0))
	}
}
