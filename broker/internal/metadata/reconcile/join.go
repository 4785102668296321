package reconcile

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/remoting/code"
)

var (
	errForeign = errors.New(
		"the other broker group is of another cluster; stop the wrong one, or run mqadmin joinCluster for it")
	errNotJoined = errors.New("the other broker group is new, and has not copied this cluster's definitions yet")
	errRejoined  = errors.New("this broker group or the other one has just joined another cluster")
)

// foreignVerdict records when a group was found to be foreign, and the roots of that time.
type foreignVerdict struct {
	own, theirs uint64
	at          time.Time
}

// isSameCluster reports whether an answer shows, without a comparison of histories, that it comes
// from this cluster. Groups that have no ids yet, because their entries are from before format level 5,
// go by their lists of members.
func (s *Service) isSameCluster(a answer) bool {
	if table := s.deps.Definitions.Table; a.Identity != "" || table.Identity() != "" {
		return table.HasIdentity(a.Identity)
	}
	return !a.Unlisted && s.isMember(a.Group)
}

func (s *Service) isMember(name string) bool {
	return slices.Contains(s.deps.Definitions.Members(), name)
}

// isStillForeign reports whether a comparison with a foreign group is too recent to be repeated.
func (s *Service) isStillForeign(a answer) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peers[a.Group]
	if p == nil || !errors.Is(p.err, errForeign) {
		return false
	}
	age := time.Since(p.lastForeign.at)
	if age < interval {
		return true
	}
	return age < maxPause && p.lastForeign.theirs == a.Root && p.lastForeign.own == s.deps.Definitions.Table.Root()
}

// compare compares this group's history with that of the group that gave the answer a. all holds
// all entries of that group. The caller holds s.adoption.
func (s *Service) compare(a answer, all []definition.News) relation {
	root := s.deps.Definitions.Table.Root()
	own := s.deps.Definitions.Table.All()
	for i, n := range own {
		if n.Kind == definition.User {
			own[i].Password = s.deps.Password(n.Name)
		}
	}
	r := relate(newHistory(s.self, s.deps.Definitions.Clock.NowMs(), own), newHistory(a.Group, a.NowMs, all))
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.peers[a.Group]; p != nil && r == foreign {
		p.lastForeign = foreignVerdict{root, a.Root, time.Now()}
	}
	return r
}

// exemptFromDeletions prepares this group for joining a cluster. That cluster's past deletions were
// not meant for this group's topics and consumer groups, so it records each deletion as done
// already. It then writes new entries for this group's definitions, in a later generation.
//
// The recorded deletions have no stamps. After a crash the two groups therefore still have no write
// in common, and all this is repeated.
func (s *Service) exemptFromDeletions(term *journal.Term, news []definition.News) error {
	b, err := s.deps.Definitions.Begin(term)
	if err != nil {
		return err
	}
	for _, n := range news {
		for _, e := range n.Entries {
			if wasDeleted(n, e) {
				f := b.Family(n.Kind, n.Name)
				ended := e.Generation - e.Generation%2
				f.Merge(definition.Entry{Generation: ended, Purged: min(e.Purged, ended), PurgedMs: e.PurgedMs})
				b.Put(f)
			}
		}
	}
	if !b.IsEmpty() {
		err = b.Commit()
	}
	if err != nil {
		return err
	}
	return errors.Join(s.deps.Access.Describe(term), s.deps.Meta.Describe(term))
}

// Join makes this group give up its own history, and join the cluster of another group. Neither loses
// a topic, a message or an offset. This group's entries are removed first, so none of its ids,
// members and deletions reaches the other side. It does nothing unless the two are foreign to each
// other. It blocks.
func (s *Service) Join(ctx context.Context, name string) error {
	term := s.deps.Journal.Writable()
	addr := s.addressOf(name)
	switch {
	case term == nil:
		return brokerapi.ErrNotMaster
	case addr == "":
		return code.New(code.InvalidParameter, "%s knows no other broker group %.255q", s.self, name)
	}
	q := s.question(term)
	first, _, err := s.ask(ctx, name, addr, q)
	if err != nil {
		return code.New(code.SystemError, "%s does not answer: %v", name, err)
	}
	all, err := s.fetch(ctx, addr, q, first, true)
	if err != nil {
		return code.New(code.SystemError, "the definitions of %s cannot be read: %v", name, err)
	}
	defer s.wakeAll()
	s.adoption.Lock()
	defer s.adoption.Unlock()
	if s.compare(first, all) != foreign {
		return nil
	}
	s.deps.Log.Warn("joinCluster: this broker group leaves its former cluster and joins that of another broker "+
		"group; its topics, messages and offsets stay",
		zap.String("group", name), zap.String("formerIdentity", s.deps.Definitions.Table.Identity()))
	s.rejoined.Add(1)
	if err := s.deps.Definitions.ForgetAll(term); err != nil {
		return err
	}
	if err := s.exemptFromDeletions(term, all); err != nil {
		return err
	}
	return s.adopt(term, name, all)
}

// addressOf returns the address of another group, or "".
func (s *Service) addressOf(name string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.peers[name]; p != nil && name != s.self {
		return p.addr
	}
	return ""
}

// ensureID gives an id to a group that has entries from before format level 5. It first waits to
// hear from the members, which may already have an id. It reports whether nothing is left to do.
func (s *Service) ensureID(term *journal.Term) (done bool, _ error) {
	definitions := s.deps.Definitions
	switch {
	case definitions.Table.Identity() != "":
		return true, nil
	case len(definitions.Members()) > 0 && !s.checked.Load():
		return false, nil
	case definitions.Table.Names() == 0: // An id will be stored with the first entries.
		return true, nil
	}
	err := s.changeMembers(term, (*definition.Batch).Identify)
	return err == nil, err
}

// Foreign returns the sorted names of the running groups that have the history of another cluster.
func (s *Service) Foreign() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.peers)), func(name string) bool {
		return name == s.self || !errors.Is(s.peers[name].err, errForeign)
	})
}
