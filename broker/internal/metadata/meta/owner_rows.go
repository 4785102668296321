package meta

import (
	"strings"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// The log names the user that is charged for a topic or a consumer group, so that the next master
// charges the same one. It names no address, because clients change theirs.

// unknownOwner stands for all users whose consumer groups an administrator has created.
var unknownOwner = limits.Owner{User: "(unknown)"}

func (e Entry) owned() state.Owned {
	if e.IsGroup {
		return state.OwnedGroup
	}
	return state.OwnedTopic
}

// charge counts entries that are about to be created against an owner, whatever its share.
func (c *Catalog) charge(o limits.Owner, entries ...Entry) {
	o.User = strings.Clone(o.User)
	c.created.mu.Lock()
	defer c.created.mu.Unlock()
	for _, e := range entries {
		c.created.setLocked(e, charge{owner: o, weight: c.weight(e)})
	}
}

// ownerPuts returns the changes that name the users who are charged for entries, where the log does
// not name them yet.
func (c *Catalog) ownerPuts(entries ...Entry) (changes []state.Change) {
	if c.deps.Store.Level() < format.Level8 {
		return nil
	}
	c.created.mu.Lock()
	defer c.created.mu.Unlock()
	for _, e := range entries {
		stored, _ := c.deps.Tables.Owner(e.owned(), e.Name)
		if o := c.created.charges[e].owner; o.User != "" && o != stored {
			changes = append(changes, state.OwnerPut(e.owned(), e.Name, o))
		}
	}
	return changes
}

// chargeStored charges the owners that the log names. A retry topic without one is its group's.
func (c *Catalog) chargeStored() {
	c.deps.Tables.EachOwner(func(what state.Owned, name string, o limits.Owner) {
		if what == state.OwnedTopic && c.IsStored(name) {
			c.charge(o, Entry{Name: name})
		}
		if what != state.OwnedGroup {
			return
		}
		c.charge(o, Entry{Name: name, IsGroup: true})
		if _, hasOwner := c.deps.Tables.Owner(state.OwnedTopic, message.RetryPrefix+name); !hasOwner {
			c.charge(o, Entry{Name: message.RetryPrefix + name})
		}
	})
}

// OwnerOfGroup returns the owner that is charged for what a consumer group causes while none of its
// clients is known.
func (c *Catalog) OwnerOfGroup(group string) limits.Owner {
	if o, ok := c.deps.Tables.Owner(state.OwnedGroup, group); ok {
		return o
	}
	return unknownOwner
}
