package runs

import (
	"context"
	"fmt"
	"regexp"
	"sync"
	"time"
)

// What a command does to a set.
const (
	copying = ".copying"
	pruning = ".pruning"
)

const (
	renewAfter = time.Minute
	// SilenceLimit is the time after which a command that has not renewed its sign counts as
	// killed.
	SilenceLimit  = 30 * time.Minute
	removeTimeout = 10 * time.Second
)

var signName = regexp.MustCompile(`^active/[a-z2-7]{12}\.(copying|pruning)$`)

// sign is an object that tells other commands of a running one (R4).
type sign struct {
	set   *Set
	token string
	key   string

	mu      sync.Mutex
	renewed time.Time
}

func (s *Set) announce(ctx context.Context, token, activity string) (*sign, error) {
	own := &sign{set: s, token: token, key: activePrefix + token + activity}
	return own, own.renew(ctx)
}

// renew must precede each change of the set.
func (s *sign) renew(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.renewed) < renewAfter {
		return nil
	}
	if err := s.set.put(ctx, s.key, []byte("castor backup is running\n")); err != nil {
		return err
	}
	s.renewed = time.Now().Round(0) // The wall clock also runs while the machine sleeps.
	return nil
}

// others returns the keys of the signs of other commands, of those that may be running and of the
// killed ones. It compares only times of the folder or bucket, because the clocks of the commands
// may differ.
func (s *sign) others(ctx context.Context) (running, killed []string, _ error) {
	all, err := s.set.list(ctx, activePrefix)
	if err != nil {
		return nil, nil, err
	}
	own, exists := all[s.key]
	if !exists {
		return nil, nil, fmt.Errorf("%s does not list the object %s that was just stored", s.set, s.key)
	}
	for key, o := range all {
		switch {
		case !signName.MatchString(key), key == activePrefix+s.token+copying, key == s.key:
		case own.Modified.Sub(o.Modified) < SilenceLimit:
			running = append(running, key)
		default:
			killed = append(killed, key)
		}
	}
	return running, killed, nil
}

// remove works after the end of ctx too. A sign that stays only postpones pruning.
func (s *sign) remove(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()
	_ = s.set.objects.Delete(ctx, s.key)
}
