package adminclient

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

// After a change has succeeded, the groups of Roster.Missing are those that fetch it from the
// others before they serve again.

// Scope says whether broker groups pass a change on to each other.
type Scope int

// The scopes.
const (
	// PerGroup is the scope of what each group keeps for itself, such as queues, offsets and settings.
	PerGroup Scope = iota
	// Shared is the scope of a change that consists only of definitions, such as users, rules and quotas.
	Shared
)

// Outcome is the result of sending a change to the masters.
type Outcome struct {
	Reached, Failed []string // Broker names.
	Err             error    // The errors of Failed.
}

// Send calls change for every registered master, and continues after a failure.
func (r *Roster) Send(change func(Broker) error) (o Outcome) {
	o.Err = ForEach(r.Masters(), func(b Broker) error {
		err := change(b)
		if err == nil {
			o.Reached = append(o.Reached, b.Name)
		} else {
			o.Failed = append(o.Failed, b.Name)
		}
		return err
	})
	return o
}

// Change is Send followed by Judge.
func (r *Roster) Change(scope Scope, change func(Broker) error) error {
	return r.Judge(scope, r.Send(change))
}

// Judge returns nil if every group has a change or is sure to get it. Otherwise the error says which
// groups have it and which do not.
func (r *Roster) Judge(scope Scope, o Outcome) error {
	if err := r.checkNotEmpty(); err != nil {
		return err
	}
	left := r.leftOut(scope, o.Reached)
	err := o.Err
	failedInPart := err != nil && len(o.Reached) > 0
	switch {
	case len(left) == 0 && !failedInPart:
		return err
	case err == nil:
		err = whyMissing(left)
	case len(left) > 0:
		err = fmt.Errorf("%w; other broker groups were skipped: %w", err, whyMissing(left))
	}
	without := strings.Join(append(slices.Clone(o.Failed), Names(left)...), ", ")
	if len(o.Reached) == 0 {
		return fmt.Errorf("%w; the change has not reached %s", err, without)
	}
	reached := strings.Join(o.Reached, ", ")
	return MadeInPart(fmt.Errorf("%w; the change has reached %s, but not %s", err, reached, without))
}

// MadeInPart marks the error of a change of which some steps have succeeded.
func MadeInPart(err error) error { return madeInPart{err} }

type madeInPart struct{ error }

func (e madeInPart) Unwrap() error { return e.error }

// IsMadeInPart reports whether a change that has ended with err was made in some steps or on some
// servers.
func IsMadeInPart(err error) bool {
	if _, isPart := errors.AsType[madeInPart](err); isPart {
		return true
	}
	some, _ := errors.AsType[*PartialError](err)
	return some != nil && len(some.Failures) < some.Total
}

// Conclude is Judge for a change that has found its brokers in another way, and has ended with err.
func (r *Roster) Conclude(err error) error {
	if len(r.Missing) == 0 {
		return err
	}
	if err != nil {
		return r.Judge(PerGroup, Outcome{Err: err})
	}
	return r.Judge(PerGroup, Outcome{Reached: Names(r.Masters())})
}

// RequireAll fails unless a change would reach every group. It precedes a change that does harm if only
// some groups have it.
func (r *Roster) RequireAll(scope Scope) error {
	if err := r.checkNotEmpty(); err != nil {
		return err
	}
	return NothingChanged(r.leftOut(scope, Names(r.Masters())))
}

// NothingChanged returns the refusal of a change that needs the given missing groups, or nil if there is none.
func NothingChanged(missing []Broker) error {
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("%w; nothing was changed, because this change needs every broker group", whyMissing(missing))
}

// leftOut returns the missing groups that may serve clients without the change. A stopped group is
// not among them if the change is Shared and a group that has it reports that the stopped one will
// fetch it before it serves. A group with a running replica is always among them, because that
// replica serves with the definitions that it has.
func (r *Roster) leftOut(scope Scope, reached []string) []Broker {
	return slices.DeleteFunc(slices.Clone(r.Missing), func(b Broker) bool {
		return scope == Shared && b.Addr == "" && slices.ContainsFunc(reached, func(name string) bool {
			report := r.reports[name]
			return report != nil && report.Off == "" &&
				slices.ContainsFunc(report.Peers, func(p adminext.Peer) bool { return p.Name == b.Name && p.Sure })
		})
	})
}

func whyMissing(missing []Broker) error {
	var reasons []string
	for _, b := range missing {
		reasons = append(reasons, b.Masterless().Error())
	}
	return errors.New(strings.Join(reasons, "; "))
}

// TopicScope returns the scope of the deletion of a topic.
func TopicScope(name string) Scope {
	if adminext.SharesTopic(name) {
		return Shared
	}
	return PerGroup
}

// GroupScope returns the scope of a change of a consumer group from old to updated. A configuration
// without a name stands for a group that does not exist.
func GroupScope(old, updated body.SubscriptionGroupConfig) Scope {
	if !adminext.SharesGroup(cmp.Or(old.GroupName, updated.GroupName)) {
		return PerGroup
	}
	if old.GroupName == "" {
		old.SetDefaults()
	}
	changesLocalFields := old.ConsumeEnable != updated.ConsumeEnable || old.BrokerID != updated.BrokerID ||
		old.WhichBrokerWhenConsumeSlowly != updated.WhichBrokerWhenConsumeSlowly
	if updated.GroupName != "" && changesLocalFields {
		return PerGroup
	}
	return Shared
}
