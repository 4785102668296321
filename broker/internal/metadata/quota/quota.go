// Package quota holds the quotas of users, topics and consumer groups, and meters their rates.
//
// Package access keeps the limits as replicated state. The rates are measured by each broker for
// the requests that it serves, and start afresh with the process.
package quota

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/code"
)

// Kind is an index of adminext.QuotaKinds.
type Kind int

// The kinds of quota. Each rate of bytes follows its rate of messages.
const (
	MessagesIn Kind = iota
	BytesIn
	MessagesOut
	BytesOut
	Connections
	Timers
	Transactions

	rateKinds = Connections
	kinds     = Transactions + 1
)

type subjectType int

const (
	userType subjectType = iota
	topicType
	groupType

	subjectTypes = len(schema.QuotaSubjects)
)

func parseSubject(text string) (_ subjectType, name string, _ error) {
	i, name, err := schema.ParseQuotaSubject(text)
	return subjectType(i), name, err
}

// Validate returns an error unless Table.Set accepts q.
func Validate(q adminext.Quota) error { return schema.ValidateQuota(q) }

// subject holds the quotas of one user, topic or group.
type subject struct {
	name string // With its type.

	mu           sync.Mutex
	limits       [kinds]int64 // 0 means none.
	throttled    [kinds]int64
	rates        [rateKinds]rate
	messageBytes int64 // The average size of the messages that were read last, or 0.
}

// refusal counts and returns the refusal of a request from a client of the given version.
func (s *subject) refusal(kind Kind, version code.Version) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.throttled[kind]++
	return code.New(rocketmq.QuotaCode(version), "%s%s is over its quota %s=%d, start flow control for a while",
		rocketmq.QuotaMarker, s.name, adminext.QuotaKinds[kind], s.limits[kind])
}

// Table holds the quotas of a broker. The zero value and a nil Table have none. It is safe for
// concurrent use.
type Table struct {
	count atomic.Int64 // The number of subjects, which is read without the lock.

	mu       sync.RWMutex
	subjects [subjectTypes]map[string]*subject // By type and name. Each has some limit.
}

// Len returns the number of subjects.
func (t *Table) Len() int {
	if t == nil {
		return 0
	}
	return int(t.count.Load())
}

// Set applies a change.
func (t *Table) Set(q adminext.Quota) error {
	if err := Validate(q); err != nil {
		return err
	}
	st, name, _ := parseSubject(q.Subject)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.subjects[st] == nil {
		t.subjects[st] = map[string]*subject{}
	}
	all := t.subjects[st]
	before := len(all)
	s := cmp.Or(all[name], &subject{name: schema.QuotaSubjects[st] + ":" + name})
	s.mu.Lock()
	defer s.mu.Unlock()
	for kind, kindName := range adminext.QuotaKinds {
		if limit, given := q.Limits[kindName]; given && limit != s.limits[kind] {
			s.limits[kind] = limit
			if Kind(kind) < rateKinds {
				s.rates[kind].paidUntil = 0 // The debt was that of another limit.
			}
		}
	}
	all[name] = s
	if s.limits == [kinds]int64{} {
		delete(all, name)
	}
	t.count.Add(int64(len(all) - before))
	return nil
}

// LimitsOf returns a subject in its usual spelling, and its limits by kind.
func (t *Table) LimitsOf(text string) (name string, limits map[string]int64) {
	st, name, err := parseSubject(text)
	if err != nil {
		return text, nil
	}
	if s := t.find(st, name); s != nil {
		limits = s.quota().Limits
	}
	return schema.QuotaSubjects[st] + ":" + name, limits
}

// Replace gives t the quotas of other, which must not be used afterwards.
func (t *Table) Replace(other *Table) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.subjects = other.subjects
	t.count.Store(other.count.Load())
}

// Has reports whether a subject has any quota.
func (t *Table) Has(subject string) bool {
	st, name, err := parseSubject(subject)
	return err == nil && t.find(st, name) != nil
}

func (t *Table) find(st subjectType, name string) *subject {
	if t.Len() == 0 {
		return nil
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.subjects[st][name]
}

func (t *Table) sorted() (list []*subject) {
	t.mu.RLock()
	for _, all := range t.subjects {
		list = slices.AppendSeq(list, maps.Values(all))
	}
	t.mu.RUnlock()
	slices.SortFunc(list, func(a, b *subject) int { return strings.Compare(a.name, b.name) })
	return list
}

// All returns the changes that would fill an empty table, sorted by subject.
func (t *Table) All() (list []adminext.Quota) {
	for _, s := range t.sorted() {
		list = append(list, s.quota())
	}
	return list
}

func (s *subject) quota() adminext.Quota {
	q := adminext.Quota{Subject: s.name, Limits: map[string]int64{}}
	s.mu.Lock()
	for kind, limit := range s.limits {
		if limit > 0 {
			q.Limits[adminext.QuotaKinds[kind]] = limit
		}
	}
	s.mu.Unlock()
	return q
}

// Limit returns a quota of a user, or 0.
func (t *Table) Limit(user string, kind Kind) int64 {
	s := t.find(userType, user)
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.limits[kind]
}

// Refuse counts and returns the refusal of a user who has reached a quota that is not a rate.
func (t *Table) Refuse(user string, kind Kind, version code.Version) error {
	return cmp.Or(t.find(userType, user), &subject{name: "User:" + user}).refusal(kind, version)
}

// Report describes the quotas of the subjects whose names contain filter. held returns the use of a
// quota that is not a rate.
func (t *Table) Report(filter string, held func(user string, kind Kind) int64) []adminext.QuotaUse {
	list := []adminext.QuotaUse{}
	for _, s := range t.sorted() {
		if !strings.Contains(s.name, filter) {
			continue
		}
		s.mu.Lock()
		limits := s.limits
		throttled := s.throttled
		rates := s.rates
		at := now()
		s.mu.Unlock()
		for kind := range kinds {
			u := adminext.QuotaUse{
				Subject: s.name, Kind: adminext.QuotaKinds[kind], Limit: limits[kind], Throttled: throttled[kind],
			}
			switch {
			case u.Limit == 0:
				continue
			case kind < rateKinds:
				u.Use = rates[kind].average(at)
			default:
				u.Use = float64(held(strings.TrimPrefix(s.name, "User:"), kind))
			}
			list = append(list, u)
		}
	}
	return list
}
