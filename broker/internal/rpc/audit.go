package rpc

import (
	"errors"
	"maps"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/history"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// maxLoggedSubjects bounds the names in the log line of a request that has made no event.
	maxLoggedSubjects = 100
	// maxEventWait is the age up to which a request waits for its event. Tools wait for three seconds.
	maxEventWait = time.Second
)

// audit serves an administrative request, and records what it has changed in the server's log and in
// the history. A lane sends the reply afterwards, so a master's caller can read its event at once.
func (g *Guard) audit(r *remoting.Request, row *route, caller auth.Caller) error {
	if row.changesDefinition { // What other groups have changed is not this caller's change.
		g.Refresh()
	}
	describe := row.subjects
	client := g.clientAddr(r)
	user := g.userOf(r, &caller)
	base := adminext.Event{User: user, Address: client.String(), Replica: g.Addr(), Request: row.code.String()}
	owner := limits.OwnerOf(user, client.Addr()).String()
	var entries []*history.Entry
	var intent *history.Intent
	var subjects []history.Subject
	var err error
	if describe == nil {
		subjects = row.permission.resources(r)
		err = row.serve(r)
	} else {
		subjects = describe(&g.Subjects, r)
		intent = g.intend(row, owner, base, subjects)
		entries, err = g.History.Observe(base, subjects, func() error { return row.serve(r) })
	}
	from := zap.Stringer("client", client)
	for _, e := range entries {
		g.Access.Audit.Changed(&caller, err, logFields(e, from)...)
	}
	isKnownNoOp := err == nil && describe != nil
	if len(entries) == 0 && !isKnownNoOp && !errors.Is(err, brokerapi.ErrNotMaster) {
		var names []string
		for _, s := range subjects[:min(len(subjects), maxLoggedSubjects)] {
			names = append(names, meta.Clip(s.Name))
		}
		g.Access.Audit.Changed(&caller, err, from, zap.Strings("on", names))
	}
	if intent != nil {
		g.History.Finish(intent, entries, maxEventWait-r.Age())
	}
	return err
}

// intend stores that a request is about to change its subjects.
func (g *Guard) intend(row *route, owner string, base adminext.Event, subjects []history.Subject) *history.Intent {
	base.TimeMs = g.History.Clock.NowMs()
	entries := history.Unconfirmed(base, subjects)
	if row.placement == local {
		return g.History.IntendHere(owner, entries)
	}
	return g.History.IntendInLog(owner, entries)
}

// decisionCaller has the share of the history in which the controllers' decisions are stored.
const decisionCaller = "CONTROLLER"

// recordDecision serves a notice with adminext.DecisionField, whose value is text.
func (g *Guard) recordDecision(r *remoting.Request, text string) error {
	if !r.In(g.Lanes.Control) {
		return g.Lanes.Control.Redo()
	}
	var d adminext.Decision
	if err := fastjson.Unmarshal([]byte(text), &d); err != nil {
		return code.New(code.InvalidParameter, "malformed %s: %v", adminext.DecisionField, err)
	}
	base := adminext.Event{
		User: meta.Clip(d.User), Address: meta.Clip(d.Address), Replica: g.Addr(), Request: meta.Clip(d.Request),
	}
	subjects := g.Subjects.ofBrokerGroup(func() history.Outcome {
		return func(bool) (before, after history.Values) {
			before = history.Values{} // Nil would mean that the broker group is new.
			maps.Copy(before, d.Before)
			return before, d.After
		}
	})
	entries, _ := g.History.Observe(base, subjects, func() error { return nil })
	g.History.Write(decisionCaller, entries, 0)
	return r.OK(nil, nil)
}

// auditUnguarded returns the handler of an administrative request while access control is off.
func (g *Guard) auditUnguarded(row route) ServeFunc {
	return func(r *remoting.Request) error {
		caller, _ := g.Authenticate(r) // Nobody is refused, but a valid signature names the user.
		return g.audit(r, &row, caller)
	}
}

func logFields(e *history.Entry, from zap.Field) []zap.Field {
	fields := []zap.Field{from, zap.String("action", string(e.Action)), zap.Strings("on", e.Subjects)}
	if e.Topic != "" {
		fields = append(fields, zap.String("topic", e.Topic))
	}
	if len(e.Changes) > 0 {
		fields = append(fields, zap.Reflect("changes", e.Changes))
	}
	if e.Omitted > 0 {
		fields = append(fields, zap.Int("omittedChanges", e.Omitted))
	}
	return fields
}

// resources returns the topics and groups on which a request needs a right.
func (p *permission) resources(r *remoting.Request) (list []history.Subject) {
	_ = p.Each(&r.Command, "", func(res auth.Resource, _ auth.Action) error { // The handler reports any error.
		if res.Name != "" {
			list = append(list, history.Subject{Name: res.String()})
		}
		return nil
	})
	return list
}

// HistoryHandlers serves the history of administrative changes.
type HistoryHandlers struct {
	Guard *Guard
}

// Get serves GET_HISTORY. It leaves out the events whose subjects the caller may not get.
func (x *HistoryHandlers) Get(r *remoting.Request, q *adminext.HistoryQuery) error {
	if q.Limit < 0 || q.Limit > adminext.MaxHistoryEvents {
		return code.New(code.InvalidParameter, "the limit is at most %d events, not %d",
			adminext.MaxHistoryEvents, q.Limit)
	}
	g := x.Guard
	caller, err := g.Authenticate(r)
	if err != nil {
		return err
	}
	gets := func(res auth.Resource) bool { return g.Access.Allows(&caller, res, auth.Get) }
	cluster := auth.Cluster(g.Config().BrokerClusterName)
	all := gets(cluster)
	users := g.Access.IsLocalOperator(&caller) || caller.AllowsSigned(cluster, auth.Get)
	h := g.History.Read(*q, func(e *adminext.Event, restricted bool) bool {
		switch kind, name, _ := strings.Cut(e.Subject, ":"); {
		case kind+":" == adminext.UserSubject && !restricted:
			return users
		case all || restricted:
			return all
		case kind+":" == adminext.GroupSubject:
			if !gets(auth.Group(name)) {
				return false
			}
			return e.Topic == "" || gets(auth.Topic(e.Topic))
		default:
			return kind+":" == adminext.TopicSubject && gets(auth.Topic(name))
		}
	})
	return replyJSON(r, &h)
}
