package auth

import (
	"strconv"
	"strings"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestRevocationEndsAWatch(t *testing.T) {
	edit := func(change func(*User)) func(*fixture) {
		return func(f *fixture) {
			u := *f.users["app"]
			change(&u)
			f.users["app"] = &u
		}
	}
	for name, c := range map[string]struct {
		change func(*fixture)
		ends   bool
	}{
		"same password":  {edit(func(u *User) { u.Secret = NewSecret("pw") }), false},
		"other password": {edit(func(u *User) { u.Secret = NewSecret("new") }), true},
		"disabled":       {edit(func(u *User) { u.Disabled = true }), true},
		"no rules":       {edit(func(u *User) { u.Policy = nil }), true},
		"deleted":        {func(f *fixture) { delete(f.users, "app") }, true},
		"unknown":        {func(f *fixture) { f.lookupErr = errLookup }, true},
	} {
		t.Run(name, func(t *testing.T) {
			f, ws, ended := newFixture(t, both), new(Watches), map[string]bool{}
			caller := f.caller("app")
			open := func(name string, actions Action) *Watch {
				w := ws.Open(func() { ended[name] = true })
				w.Add(f.Checker, caller, Topic("T"), actions)
				return w
			}
			granted, session := open("granted", Pub), open("session", 0)
			ws.Close(open("closed", Pub))
			check.Equal(t, "a grant stands for a session", granted.Allows(f.Checker, Topic("T"), Pub), false)
			check.Equal(t, "allowed without a rule", session.Allows(f.Checker, Topic("X"), Pub), false)
			check.Equal(t, "ended early", len(ended), 0)

			c.change(f)
			ws.Recheck(f.Checker)
			open("late", Pub) // It was authorized before the change.
			check.Equal(t, "ended", ended["granted"], c.ends)
			check.Equal(t, "late watch ended", ended["late"], c.ends)
			check.Equal(t, "others ended", ended["session"] || ended["closed"], false)
			check.Equal(t, "audited", f.logged("after a revocation") == 2, c.ends)
			check.Equal(t, "session allowed", session.Allows(f.Checker, Topic("T"), Pub), !c.ends)
		})
	}
}

func TestRefreshDoesNotVerifyAnUnsignedCaller(t *testing.T) {
	f := newFixture(t, conf.Auth{})
	old := check.Must(f.call("root", "other", local))
	caller, ok := f.Refresh(&old)
	check.Equal(t, "passes", ok, true)
	check.Equal(t, "verified", caller.Verified, false)
	f.lookupErr = errLookup
	_, ok = f.Refresh(&old)
	check.Equal(t, "passes without users", ok, false)
}

func TestWatchThatCannotRecordAGrantEndsAtAnyChange(t *testing.T) {
	f := newFixture(t, both)
	root := f.caller("root")
	for _, c := range []struct {
		grants, nameLen int
		ends            bool
	}{{maxGrants, 1, false}, {maxGrants + 1, 1, true}, {1, maxNameLen, false}, {1, maxNameLen + 1, true}} {
		ws, ended := new(Watches), false
		w, prefix := ws.Open(func() { ended = true }), strings.Repeat("n", c.nameLen-1)
		for i := range c.grants + 1 { // The last repeats the first.
			w.Add(f.Checker, root, Topic(prefix+strconv.Itoa(i%c.grants)), Sub)
		}
		check.Equal(t, "ended before a change", ended, false)
		ws.Recheck(f.Checker)
		check.Equal(t, "ended", ended, c.ends)
	}
}

func TestWatchesOfOneUserShareABoundOnTheirMemory(t *testing.T) {
	f := newFixture(t, both)
	ws := &Watches{maxBytes: 100 * grantBytes}
	overflows := func(user string, grants int) (*Watch, bool) {
		w := ws.Open(func() {})
		for i := range grants {
			w.Add(f.Checker, f.caller(user), Topic(strconv.Itoa(i)), Sub)
		}
		return w, w.overflow
	}
	first, overflow := overflows("root", 80)
	check.Equal(t, "the first overflows", overflow, false)
	second, overflow := overflows("root", 80)
	check.Equal(t, "the second overflows", overflow, true)
	_, overflow = overflows("root", freeGrants)
	check.Equal(t, "an ordinary one overflows", overflow, false)
	_, overflow = overflows("app", 20)
	check.Equal(t, "that of another user overflows", overflow, false)
	ws.Close(first)
	ws.Close(second)
	_, overflow = overflows("root", 80)
	check.Equal(t, "a later one overflows", overflow, false)
}
