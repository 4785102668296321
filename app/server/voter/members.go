package voter

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	callTimeout = 2 * time.Second
	// generationSeparator divides a renewed id into the name in dLegerPeers and a time.
	generationSeparator = "~"
)

func memberName(id string) string {
	name, _, _ := strings.Cut(id, generationSeparator)
	return name
}

// formerID returns the renewed id under which the quorum lists a member that has lost its file
// member-id, or "".
func formerID(current []conf.Peer, self string) (id string) {
	for _, p := range current {
		if p.ID != self && memberName(p.ID) == self {
			id = max(id, p.ID)
		}
	}
	return id
}

// wantedMembers returns self and the newest id of each other current member, with the configured
// addresses. If the current members are unknown, the configured ones are assumed.
func wantedMembers(configured, current []conf.Peer, self string) []conf.Peer {
	if current == nil {
		current = configured
	}
	byName := map[string]conf.Peer{}
	for _, p := range current {
		if name := memberName(p.ID); p.ID > byName[name].ID {
			byName[name] = p
		}
	}
	byName[memberName(self)] = conf.Peer{ID: self}
	for _, p := range configured {
		if member, ok := byName[memberName(p.ID)]; ok {
			byName[memberName(p.ID)] = conf.Peer{ID: member.ID, Addr: p.Addr}
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b conf.Peer) int { return strings.Compare(a.ID, b.ID) })
}

// survey counts the members that answer, and returns the leader's list of members, if there is one.
func (v *Voter) survey(ctx context.Context) (running int, current []conf.Peer) {
	client := cluster.Via(v.client, callTimeout)
	answers := make([]cluster.Controller, len(v.configured))
	cluster.Parallel(v.configured, func(i int, p conf.Peer) { answers[i] = client.AskController(ctx, p.Addr) })
	for _, a := range answers {
		if a.Group != v.quorumName() {
			continue
		}
		running++
		if a.IsLeader {
			current = append(current, a.Members()...)
		}
	}
	return running, current
}

// requestMembers asks the quorum to change its membership from current to v.members.
func (v *Voter) requestMembers(ctx context.Context, current []conf.Peer) (err error) {
	for _, p := range v.members {
		if err = cluster.Via(v.client, callTimeout).ChangeMembers(ctx, p.Addr, current, v.members); err == nil {
			return nil
		}
		if cluster.Code(err) == code.SystemBusy && p.ID != v.id {
			return nil // Another change is under way, and the next check asks again.
		}
	}
	return fmt.Errorf("join the quorum: %w", err)
}
