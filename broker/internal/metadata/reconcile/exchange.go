package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
)

// adoptionBatch bounds the names that are adopted under one lock and one wait for the replicas.
const adoptionBatch = 5000

// loggedNames bounds the names in one line of the log.
const loggedNames = 50

// errCatchingUp puts off the exchange with a returning group until that group announces that it
// serves clients.
var errCatchingUp = errors.New("the other broker group is still catching up on topics, consumer groups and users")

// errRefusal marks an answer that this broker does not accept.
var errRefusal = errors.New("the other broker group's answer fails this broker's checks")

// exchange tells a group this broker's root, and fetches the entries that this broker lacks. A
// master adopts them. Any other replica applies them to its users in memory.
//
// seen is an earlier root of that group, all of whose entries this broker has. caughtUp reports
// that it now has all entries of the root in the answer.
func (s *Service) exchange(ctx context.Context, name, addr string, seen uint64) (_ answer, caughtUp bool, _ error) {
	hadID := s.deps.Definitions.Table.Identity() != ""
	a, caughtUp, err := s.exchangeOnce(ctx, name, addr, seen)
	if caughtUp && !hadID && a.Identity == "" && s.deps.Definitions.Table.Identity() != "" {
		// Both groups may just have created an id, each without knowing the other's. Each asks
		// again after it has stored its own, so at least one of them gets both ids. Otherwise an
		// operator's next change could make them foreign to each other.
		return s.exchangeOnce(ctx, name, addr, 0)
	}
	return a, caughtUp, err
}

// contact describes an exchange in progress.
type contact struct {
	addr        string
	term        *journal.Term // It is nil unless this broker is the master.
	question    question
	first       answer
	sameCluster bool  // The first answer shows that the group belongs to this cluster.
	rejoined    int64 // The value of Service.rejoined before the question.
}

func (s *Service) exchangeOnce(
	ctx context.Context, name, addr string, seen uint64,
) (_ answer, caughtUp bool, err error) {
	c := contact{addr: addr, term: s.deps.Journal.Writable(), rejoined: s.rejoined.Load()}
	c.question = s.question(c.term)
	c.first, _, err = s.ask(ctx, name, addr, c.question)
	if err != nil {
		return c.first, false, err
	}
	c.sameCluster = s.isSameCluster(c.first)
	switch {
	case c.first.Root == s.deps.Definitions.Table.Root(), c.sameCluster && c.first.Root == seen: // Nothing is new.
	case c.sameCluster && c.first.Holds && c.term != nil && s.deps.Gate.IsOpen():
		return answer{}, false, errCatchingUp
	case !c.sameCluster && s.isStillForeign(c.first):
		return c.first, false, errForeign
	default:
		caughtUp, err = s.catchUp(ctx, c)
		if !caughtUp {
			return c.first, false, err
		}
	}
	if c.term != nil && name != s.self && !c.first.Leaving && !s.isMember(name) {
		err = s.addMember(c)
	}
	return c.first, err == nil, err
}

// question returns a request that announces this broker's root, and asks for no entries.
func (s *Service) question(term *journal.Term) question {
	c := s.deps.Config()
	q := question{
		Cluster: c.BrokerClusterName, Group: s.self, Protection: auth.ProtectionOf(&c.Auth),
		Root: s.deps.Definitions.Table.Root(), Compares: true,
	}
	if term != nil {
		q.Master = s.deps.Addr
	}
	return q
}

// catchUp fetches the entries of a group, and applies them if it belongs to this cluster. It reports
// whether this broker then lacks none of them.
func (s *Service) catchUp(ctx context.Context, c contact) (caughtUp bool, _ error) {
	if c.term != nil && c.sameCluster { // The gate does not wait for a group that may be foreign.
		s.adopting.Add(1)
		defer s.adopting.Add(-1)
	}
	news, err := s.fetch(ctx, c.addr, c.question, c.first, !c.sameCluster)
	if err != nil {
		return false, err
	}
	s.adoption.Lock()
	defer s.adoption.Unlock()
	if s.rejoined.Load() != c.rejoined {
		return false, errRejoined
	}
	r := related
	if !c.sameCluster {
		r = s.compare(c.first, news)
		news = slices.DeleteFunc(news, s.deps.Definitions.Table.Has)
	}
	switch {
	case r == foreign:
		return false, errForeign
	case r == otherJoins:
		return false, errNotJoined
	case len(news) == 0:
		return true, nil
	case c.term == nil:
		if r == related { // Only the master decides which cluster the group joins.
			s.deps.Access.Foresee(news)
		}
		return false, nil
	}
	s.adopting.Add(1)
	defer s.adopting.Add(-1)
	if r == thisJoins {
		s.deps.Log.Info("this broker group is new, so it joins the cluster of another broker group and adopts its "+
			"users and other definitions",
			zap.String("group", c.first.Group), zap.String("identity", c.first.Identity))
		err = s.exemptFromDeletions(c.term, news)
	}
	if err == nil {
		err = s.adopt(c.term, c.first.Group, news)
	}
	return err == nil, err
}

func (s *Service) addMember(c contact) error {
	s.adoption.Lock()
	defer s.adoption.Unlock()
	if s.rejoined.Load() != c.rejoined {
		return errRejoined
	}
	return s.changeMembers(c.term, func(b *definition.Batch) {
		f := b.Family(definition.Member, c.first.Group)
		f.Suggest(definition.Head, "")
		b.Put(f)
	})
}

// ask sends one request. This broker's clock is at least offsetMs ahead of the other's.
func (s *Service) ask(ctx context.Context, name, addr string, q question) (a answer, offsetMs int64, _ error) {
	e := s.envelope()
	request := e.wrap(q, nil)
	sentMs := s.deps.Definitions.Clock.NowMs()
	reply, err := cluster.Via(s.deps.Transport, requestTimeout).Call(ctx, addr, cluster.Request{
		Code: code.ExchangeDefinitions, Body: request,
	})
	if err != nil {
		return a, 0, err
	}
	if err := e.unwrap(reply.Body, request, &a); err != nil {
		return a, 0, fmt.Errorf("%w: %w", errRefusal, err)
	}
	if a.Group != name {
		return a, 0, fmt.Errorf("the broker at %s belongs to %.255q, not to the broker group %s", addr, a.Group, name)
	}
	return a, sentMs - a.NowMs, nil
}

// envelope returns the envelope of this broker's requests. In enforcing mode the connection is the proof.
func (s *Service) envelope() envelope {
	if s.deps.Enforced() {
		return envelope{}
	}
	return newEnvelope(s.deps.Inner())
}

// fetch reads entries from the group that gave the answer first. It returns the families with
// entries that this group lacks, or every family if all is set.
func (s *Service) fetch(
	ctx context.Context, addr string, q question, first answer, all bool,
) (news []definition.News, _ error) {
	table := s.deps.Definitions.Table
	proven := s.deps.Enforced() || s.deps.Inner().AccessKey != ""
	lacking := table
	if all {
		lacking = definition.NewTable()
	}
	q.Digests = lacking.Digests()
	for q.From.Bucket < definition.Buckets {
		a, offsetMs, err := s.ask(ctx, first.Group, addr, q)
		if err != nil {
			return nil, err
		}
		if first.Identity != "" && a.Identity != first.Identity && !table.HasIdentity(a.Identity) {
			return nil, errRejoined
		}
		earlier := len(news)
		if news, err = readEntries(news, a.Entries, offsetMs); err != nil {
			return nil, fmt.Errorf("%w: %w", errRefusal, err)
		}
		if !a.Next.isAfter(q.From) {
			return nil, fmt.Errorf("%w: its pages do not advance through the list of definitions", errRefusal)
		}
		fresh := slices.DeleteFunc(news[earlier:], lacking.Has)
		news = news[:earlier+len(fresh)]
		q.From = a.Next
	}
	if !proven && slices.ContainsFunc(news, func(n definition.News) bool { return n.Kind == definition.User }) {
		return nil, fmt.Errorf("%w: it has users, "+
			"and that group has not proved itself by authentication or the cluster secret", errRefusal)
	}
	return news, nil
}

// adopt merges and applies news, kind by kind. A name that cannot be adopted does not hold up the
// others.
func (s *Service) adopt(term *journal.Term, from string, news []definition.News) (failure error) {
	for kind := definition.User; kind <= definition.Member; kind++ {
		own := slices.DeleteFunc(slices.Clone(news), func(n definition.News) bool { return n.Kind != kind })
		for batch := range slices.Chunk(own, adoptionBatch) {
			about := summarize(batch) // Adopting may change the batch.
			var err error
			switch kind {
			case definition.User, definition.Quota:
				err = s.deps.Access.Adopt(term, batch)
			case definition.Group, definition.Topic:
				err = s.deps.Meta.Adopt(term, batch, s.idleSinceMs.Load())
			default:
				err = s.adoptMembers(term, batch)
			}
			if err != nil && !definition.ConcernsOneName(err) {
				return err
			}
			failure = errors.Join(failure, err)
			s.deps.Log.Info("topic, consumer group or user definitions were adopted from another broker group",
				append(about, zap.String("from", from), zap.Error(err))...)
		}
	}
	s.adopted.Add(int64(len(news)))
	return failure
}

func summarize(news []definition.News) []zap.Field {
	var names []string
	for _, n := range news[:min(len(news), loggedNames)] {
		name := fmt.Sprintf("%.255s", n.Name)
		if head := n.Entries[0]; head.Part == definition.Head && head.Deleted() && !n.IsClusterID() {
			name += " (deleted)"
		}
		names = append(names, name)
	}
	return []zap.Field{zap.Stringer("kind", news[0].Kind), zap.Int("count", len(news)), zap.Strings("names", names)}
}

func (s *Service) adoptMembers(term *journal.Term, news []definition.News) error {
	return s.changeMembers(term, func(b *definition.Batch) {
		for _, n := range news {
			f := b.Family(n.Kind, n.Name)
			f.Merge(n.Entries...)
			b.Put(f)
		}
	})
}

func (s *Service) changeMembers(term *journal.Term, change func(*definition.Batch)) error {
	s.changingMembers.Lock()
	defer s.changingMembers.Unlock()
	b, err := s.deps.Definitions.Begin(term)
	if err != nil {
		return err
	}
	change(b)
	return b.Commit()
}

// Forget removes a broker group from the cluster's list. The next exchange with that group adds it
// again.
func (s *Service) Forget(name string) error {
	term := s.deps.Journal.Writable()
	switch {
	case term == nil:
		return brokerapi.ErrNotMaster
	case name == "" || name == s.self:
		return code.New(code.InvalidParameter, "the request must name another broker group than %s", s.self)
	}
	return s.changeMembers(term, func(b *definition.Batch) {
		if f := b.Family(definition.Member, name); f.Get(definition.Head).Exists() {
			f.Delete(definition.Head, b.Stamp)
			b.Put(f)
		}
	})
}
