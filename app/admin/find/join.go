package find

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

type identity struct{ topic, id string }

func identityOf(m Match) identity { return identity{m.Topic, m.ID} }

// weight ranks the matches of one message. The highest is a record that is still stored, waiting or
// undecided. The lowest only show where the message has been, or are its retries.
func weight(m Match) int {
	switch {
	case m.Reason == adminext.NoOriginal:
		return 0
	case m.State == adminext.Moved:
		return 1
	case m.State == adminext.Stored || m.State == adminext.Waiting || m.State == adminext.Undecided:
		return 3
	}
	return 2
}

// join combines the matches of several broker groups, newest first. It keeps the heaviest matches of
// each message, and gives them the retries and dead letters that the others hold.
func join(matches []Match) []Match {
	byIdentity := map[identity][]Match{}
	for _, m := range matches {
		byIdentity[identityOf(m)] = append(byIdentity[identityOf(m)], m)
	}
	joined := []Match{}
	for _, list := range byIdentity {
		slices.SortStableFunc(list, func(a, b Match) int { return cmp.Compare(weight(b), weight(a)) })
		kept := 1
		for weight(list[0]) > 1 && kept < len(list) && weight(list[kept]) == weight(list[0]) {
			kept++
		}
		for _, m := range list[:kept] {
			m.Groups = append([]GroupState{}, m.Groups...)
			for _, other := range list[kept:] {
				for _, g := range other.Groups {
					m.Groups = withGroup(m.Groups, g)
				}
			}
			for i, g := range m.Groups {
				if g.WasDead && g.State == adminext.Retried && g.Retries == 0 {
					m.Groups[i].State = adminext.Resent
				}
			}
			slices.SortFunc(m.Groups, adminext.CompareGroups)
			joined = append(joined, m)
		}
	}
	slices.SortFunc(joined, func(a, b Match) int {
		return cmp.Or(cmp.Compare(b.StoredMs, a.StoredMs), cmp.Compare(a.Broker, b.Broker),
			cmp.Compare(b.Position, a.Position))
	})
	return joined
}

// withGroup adds the state of a copy that another broker group holds, unless a later one is known.
func withGroup(groups []GroupState, g GroupState) []GroupState {
	i := slices.IndexFunc(groups, func(old GroupState) bool { return old.Group == g.Group })
	if i < 0 {
		return append(groups, g)
	}
	old := groups[i]
	if follows(g, old) {
		old, g = g, old
	}
	earlierWasDead := g.WasDead || isDeadLetter(g)
	if earlierWasDead && !isDeadLetter(old) {
		old.WasDead = true
	}
	groups[i] = old
	return groups
}

func isDeadLetter(g GroupState) bool {
	return g.State == adminext.Dead || g.State == adminext.Dismissed || g.State == adminext.Resent
}

// follows reports whether a is a later step than b. A copy reaches its next group at once, so the
// clocks of the two cannot decide that.
func follows(a, b GroupState) bool {
	switch {
	case a.Copy == nil || b.Copy == nil:
		return a.Copy != nil
	case (a.State == adminext.Moved) != (b.State == adminext.Moved):
		return b.State == adminext.Moved
	}
	return a.Copy.StoredMs > b.Copy.StoredMs
}
