package settings

import (
	"maps"

	"github.com/castor-mq/castor/conf"
)

// edit is a value that an operator has changed in this replica's file, and that the group does not have yet.
type edit struct {
	Value string `json:"value"`
	// Before is the operator's former value. A return to it withdraws the edit.
	Before string `json:"before"`
	// Row is the group's value when the edit was first compared with the rows. If the group's value
	// changes after that, the edit is dropped.
	Row *string `json:"row,omitempty"`
}

type edits map[string]edit

func (e edits) values() values {
	all := values{}
	for key, one := range e {
		all[key] = one.Value
	}
	return all
}

func (e edits) drop(ends func(key string) bool) {
	maps.DeleteFunc(e, func(key string, _ edit) bool { return ends(key) })
}

// dropEnded drops the edits whose value has become the row, and those whose row has changed since
// they were first compared with it. That change is the newer decision.
func (e edits) dropEnded(rows values) {
	for key, one := range e {
		row, hasRow := rows[key]
		if !hasRow {
			continue
		}
		superseded := one.Row != nil && *one.Row != row
		if row == one.Value || superseded {
			delete(e, key)
			continue
		}
		one.Row = &row
		e[key] = one
	}
}

// harmless returns those of the edits in v that one replica's file may make for the whole group.
// Every other edit may destroy data, refuse clients or weaken access control. An edit of a key
// without a row is never harmless, because it would replace the unknown values of other replicas.
func (v values) harmless(rows values) values {
	return v.only(func(key string) bool { return rows.has(key) && isHarmless(key, rows[key], v[key]) })
}

func isHarmless(key, from, to string) bool {
	k, _ := conf.GroupKey(key)
	return k.Harm.IsExcluded(from, to)
}

// majority returns the values that more than half of the replicas have as edits. votes has one entry for each
// replica, which is empty if that replica does not answer.
func majority(votes []values) values {
	won := values{}
	counts := map[[2]string]int{}
	for _, vote := range votes {
		for key, value := range vote {
			counts[[2]string{key, value}]++
			if 2*counts[[2]string{key, value}] > len(votes) {
				won[key] = value
			}
		}
	}
	return won
}
