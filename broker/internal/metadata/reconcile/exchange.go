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

// errHolds puts off the exchange with a returning group until that serves, which it announces.
var errHolds = errors.New("it is taking over what it has missed")

// errRefusal marks an answer that this broker does not accept.
var errRefusal = errors.New("its answer is refused")

// exchange tells a group this broker's root, and fetches what it has beyond that. A master adopts it.
// Any other replica applies it to its users in memory. seen is a root of that group whose entries
// this broker already has. level says that it now has those of the root in the answer.
func (s *Service) exchange(ctx context.Context, name, addr string, seen uint64) (_ answer, level bool, _ error) {
	c, table, term := s.deps.Config(), s.deps.Book.Table, s.deps.Journal.Writable()
	q := question{
		Cluster: c.BrokerClusterName, Group: s.self, Protection: auth.ProtectionOf(&c.Auth), Root: table.Root(),
	}
	if term != nil {
		q.Master = s.deps.Addr
	}
	first, _, err := s.ask(ctx, name, addr, q)
	if err != nil {
		return first, false, err
	}
	if first.Root != seen && first.Root != table.Root() {
		if first.Holds && term != nil && s.deps.Gate.IsOpen() { // Most of what differs is what it has missed.
			return answer{}, false, errHolds
		}
		if term != nil {
			s.adopting.Add(1)
			defer s.adopting.Add(-1)
		}
		news, err := s.fetch(ctx, name, addr, q)
		if err != nil {
			return first, false, err
		}
		if len(news) > 0 && term == nil {
			s.deps.Access.Foresee(news)
			return first, false, nil
		}
		if err := s.adopt(term, name, news); err != nil {
			return first, false, err
		}
	}
	if term != nil && name != s.self && !first.Leaving && !slices.Contains(s.deps.Book.Members(), name) {
		err = s.changeMembers(term, func(b *definition.Batch) {
			f := b.Family(definition.Member, name)
			f.Suggest(definition.Head, "")
			b.Put(f)
		})
	}
	return first, err == nil, err
}

// ask sends one request. It returns the amount by which this broker's clock is at least ahead of the other.
func (s *Service) ask(ctx context.Context, name, addr string, q question) (a answer, offsetMs int64, _ error) {
	e := s.envelope()
	request, sentMs := e.wrap(q, nil), s.deps.Book.Clock.NowMs()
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
		return a, 0, fmt.Errorf("the broker at %s belongs to %.255q", addr, a.Group)
	}
	return a, sentMs - a.NowMs, nil
}

// envelope returns the envelope of this broker's requests. In enforcing mode the connection is the proof.
func (s *Service) envelope() envelope {
	if s.deps.Enforced() {
		return envelope{}
	}
	return s.inner
}

// fetch returns the families in which a group has entries that this one lacks.
func (s *Service) fetch(ctx context.Context, name, addr string, q question) (news []definition.News, _ error) {
	table, proven := s.deps.Book.Table, s.deps.Enforced() || s.inner.key != nil
	for q.Digests = table.Digests(); q.From.Bucket < definition.Buckets; {
		a, offsetMs, err := s.ask(ctx, name, addr, q)
		if err != nil {
			return nil, err
		}
		checked := len(news)
		if news, err = readEntries(news, a.Entries, offsetMs); err != nil {
			return nil, fmt.Errorf("%w: %w", errRefusal, err)
		}
		if a.Next.Bucket < q.From.Bucket || a.Next.Bucket == q.From.Bucket && a.Next.Skip <= q.From.Skip {
			return nil, fmt.Errorf("%w: its pages do not advance", errRefusal)
		}
		fresh := slices.DeleteFunc(news[checked:], table.Has)
		news, q.From = news[:checked+len(fresh)], a.Next
	}
	if !proven && slices.ContainsFunc(news, func(n definition.News) bool { return n.Kind == definition.User }) {
		return nil, fmt.Errorf("%w: it has users, and has not proved that it belongs to the cluster", errRefusal)
	}
	return news, nil
}

// adopt applies news kind by kind. A name that cannot be adopted does not hold up the others.
func (s *Service) adopt(term *journal.Term, from string, news []definition.News) (failure error) {
	for kind := definition.User; kind <= definition.Member; kind++ {
		own := slices.DeleteFunc(slices.Clone(news), func(n definition.News) bool { return n.Kind != kind })
		for batch := range slices.Chunk(own, adoptionBatch) {
			var err error
			switch kind {
			case definition.User, definition.Quota:
				err = s.deps.Access.Adopt(term, batch)
			case definition.Group, definition.Topic:
				err = s.deps.Meta.Adopt(term, batch, s.idleSinceMs.Load())
			default:
				err = s.adoptMembers(term, batch)
			}
			if err != nil && !errors.Is(err, definition.ErrMalformed) {
				return err
			}
			failure = errors.Join(failure, err)
		}
	}
	if len(news) > 0 {
		s.adopted.Add(int64(len(news)))
		s.deps.Log.Debug("definitions were adopted", zap.String("from", from), zap.Int("names", len(news)))
	}
	return failure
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
	b, err := s.deps.Book.Begin(term)
	if err != nil {
		return err
	}
	change(b)
	return b.Commit()
}

// Forget removes a broker group from the cluster's list. If it still runs, or runs again, it is added again.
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
