package identity

import (
	"fmt"
	"slices"
)

// Mark ties a replica to its store, so that it can tell another group's store without asking
// anyone. One copy lies in the store, where it tells the broker name, and one outside, where it
// tells the history.
type Mark struct {
	// Name is cluster#broker. It is empty if there is no mark.
	Name string `json:"name"`
	// Groups has the histories that the broker has held, because the disk of an earlier one may
	// return.
	Groups []uint64 `json:"groups"`
}

// Check returns an error unless a broker of a name may run on a store of a history. A store without
// an id, such as Apache's or a restored backup, belongs to no other history.
func (m Mark) Check(name string, group uint64) error {
	switch {
	case m.Name == "":
		return nil
	case m.Name != name:
		return fmt.Errorf("it was a replica of %s, and this broker is %s", m.Name, name)
	case group != Unknown && !slices.Contains(m.Groups, group):
		return fmt.Errorf("it has the history %d, and this broker has held only %v", group, m.Groups)
	}
	return nil
}

// With returns the mark of a broker that holds a history. It does not modify the slice.
func (m Mark) With(name string, group uint64) (_ Mark, changed bool) {
	if m.Name != name {
		m = Mark{Name: name}
	}
	if slices.Contains(m.Groups, group) {
		return m, false
	}
	return Mark{name, remember(m.Groups, group)}, true
}
