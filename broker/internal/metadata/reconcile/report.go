package reconcile

import (
	"errors"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// Report describes this group's agreement with the others. Only a master's report is complete.
func (s *Service) Report() *adminext.Reconciliation {
	r := &adminext.Reconciliation{Off: s.disabledReason(), Peers: []adminext.Peer{}, Conflicts: s.deps.Meta.Conflicts()}
	if r.Off == "" && s.deps.Definitions.Forked() {
		r.Off = "its master is away"
	}
	r.Foreign = s.Foreign()
	members := s.deps.Definitions.Members()
	s.mu.Lock()
	defer s.mu.Unlock()
	names := slices.AppendSeq(slices.Clone(members), maps.Keys(s.peers))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if name == s.self {
			continue
		}
		p := s.peers[name]
		about := adminext.Peer{Name: name, Member: slices.Contains(members, name)}
		switch {
		case r.Off != "":
		case p == nil:
			about.Problem = "no name server lists it"
		case errors.Is(p.err, errCatchingUp), errors.Is(p.err, errNotJoined):
		case p.err == nil:
		case about.Member || isMismatch(p.err):
			about.Problem = p.err.Error()
		}
		about.Sure = about.Member && r.Off == "" && s.checked.Load() && !s.refusing[name]
		r.Peers = append(r.Peers, about)
	}
	return r
}

// Unchecked reports whether this broker serves clients although it may lack changes that other groups
// have made while it was away.
func (s *Service) Unchecked() bool {
	return s.isActive() && !s.checked.Load() && s.deps.Gate.IsOpen() && len(s.deps.Definitions.Members()) > 0
}

// Adopted counts the names whose entries this broker has adopted from other groups since its start.
func (s *Service) Adopted() int64 { return s.adopted.Load() }
