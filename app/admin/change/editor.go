package change

import (
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
)

// Editor changes some broker groups for a tool. A change of a whole roster succeeds only if every
// broker group has it or is sure to get it.
type Editor struct {
	Client *adminclient.Client
	Policy *Policy
	// Roster has the broker groups of the cluster. It may be nil if Only is set.
	Roster *adminclient.Roster
	// Only, unless it is nil, is the one broker that is changed. It may lack a name.
	Only *adminclient.Broker

	// Done, unless it is nil, is called for each master that has taken a change.
	Done func(adminclient.Broker)
	// Warn, unless it is nil, receives a broker's warning about a user. Several calls may run at once.
	Warn func(b adminclient.Broker, key adminclient.Key, warning string)

	unchanged []string // The broker groups that have the change already, and get no request.
}

// Except returns an editor that counts some broker groups as changed without a request.
func (e *Editor) Except(names ...string) *Editor {
	narrowed := *e
	narrowed.unchanged = slices.Concat(e.unchanged, names)
	return &narrowed
}

// Masters returns the brokers that the editor changes.
func (e *Editor) Masters() []adminclient.Broker {
	if e.Only != nil {
		return []adminclient.Broker{*e.Only}
	}
	return e.Roster.Masters()
}

// Each calls change for every master, and continues after a failure.
func (e *Editor) Each(scope adminclient.Scope, change func(adminclient.Broker) error) error {
	return e.eachNarrowing(&scope, change)
}

// eachNarrowing is Each for a change that may find out that its scope is PerGroup.
func (e *Editor) eachNarrowing(scope *adminclient.Scope, change func(adminclient.Broker) error) error {
	changeAndReport := func(b adminclient.Broker) error {
		if slices.Contains(e.unchanged, b.Name) {
			return nil
		}
		err := change(b)
		if err == nil && e.Done != nil {
			e.Done(b)
		}
		return err
	}
	if e.Only != nil {
		return changeAndReport(*e.Only)
	}
	if !e.Policy.likeApache {
		if err := e.Roster.RequireAll(*scope); err != nil {
			return err
		}
	}
	outcome := e.Roster.Send(changeAndReport)
	return e.Roster.Judge(*scope, outcome)
}

func (e *Editor) warn(b adminclient.Broker, key adminclient.Key, warning string) {
	if warning != "" && e.Warn != nil {
		e.Warn(b, key, warning)
	}
}
