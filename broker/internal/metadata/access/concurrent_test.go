package access

import (
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

// together begins changes one after the other while the log confirms nothing. It returns how many
// records have waited at once, and how many changes were refused.
func (f *fixture) together(changes ...func() error) (waited, refused int) {
	f.Hold()
	outcomes := make(chan error, len(changes))
	for _, change := range changes {
		go func() { outcomes <- change() }()
		synctest.Wait()
	}
	waited = f.Store.Waiting()
	f.Release()
	for range changes {
		if <-outcomes != nil {
			refused++
		}
	}
	return waited, refused
}

func (f *fixture) creation(name string) func() error {
	return func() error { return f.CreateUser(superUser, body.UserInfo{Username: name, Password: "pw"}) }
}

func (f *fixture) quotaOf(name string) func() error {
	return func() error { return f.UpdateQuotas(timers(name, 1)) }
}

func TestChangesOfOtherSubjectsWaitTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := master(t, conf.Auth{}, nil)
		f.create("old", "")
		grant := func() error { return f.PutRules(superUser, "a", allow("Topic:T")) }
		deletion := func() error { return f.DeleteUser(superUser, "old") }
		waited, refused := f.together(f.creation("a"), grant, f.creation("b"), deletion, f.quotaOf("a"), f.quotaOf("b"))
		check.Equal(t, "records that wait, without the grant that needs its user", waited, 5)
		check.Equal(t, "refusals", refused, 0)
		check.Equal(t, "rules", f.lookup("a").Policy.Len(), 1)
	})
}

func TestLimitsCountUnconfirmedChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := master(t, conf.Auth{}, nil)
		for i := range maxRules - 2 {
			f.state.entries[strconv.Itoa(i)] = entry{user: ordinaryUser.User}
		}
		_, refused := f.together(f.creation("a"), f.creation("b"), f.creation("c"))
		check.Equal(t, "refused users", refused, 1)
		clear(f.state.entries)

		for i := range maxQuotaSubjects - 2 {
			check.NoError(t, f.Quotas().Set(timers(fmt.Sprint(i), 1)[0]))
		}
		_, refused = f.together(f.quotaOf("a"), f.quotaOf("b"), f.quotaOf("c"))
		check.Equal(t, "refused quotas", refused, 1)
	})
}
