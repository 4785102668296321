package auth

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestBothPasswordsCountAndTheOldOneIsWatched(t *testing.T) {
	f := newFixture(t, both)
	before := f.caller("app")
	u := &User{Name: "app", Secret: NewSecret("new"), Old: NewSecret("pw")}
	f.users["app"] = u
	_, passes := f.Refresh(before)
	check.Equal(t, "a held request passes", passes, true)
	newer := check.Must(f.call("app", "new", local))
	check.Equal(t, "credentials", newer.Credentials().SecretKey, "new")
	_, wasUsed := f.SinceOldUse(u)
	check.Equal(t, "used by the new password or by a recheck", wasUsed, false)

	older := f.caller("app")
	check.Equal(t, "credentials", older.Credentials().SecretKey, "pw")
	f.clock.Advance(time.Minute)
	idle, _ := f.SinceOldUse(u)
	check.Equal(t, "idle", idle, time.Minute)
	check.Equal(t, "news", fmt.Sprint(f.TakeOldUses(0), f.TakeOldUses(9), f.TakeOldUses(9)), "[] [app] []")
	check.Equal(t, "allocations", testing.AllocsPerRun(10, func() { f.NoteOldUse(u) }), 0)
	_, err := f.call("app", "", local)
	check.Equal(t, "an empty password is refused", err != nil, true)

	f.users["app"] = &User{Name: "app", Secret: NewSecret("newest"), Old: NewSecret("new")}
	_, wasUsed = f.SinceOldUse(f.users["app"])
	check.Equal(t, "the next old password is used", wasUsed, false)
	_, passes = f.Refresh(older)
	check.Equal(t, "a held request of the ended password passes", passes, false)
	f.users["app"].Disabled = true
	_, passes = f.Refresh(&newer)
	check.Equal(t, "a disabled user passes", passes, false)
}

func TestAServerTakesOnlyAPasswordThatItsUserHas(t *testing.T) {
	path := filepath.Join(t.TempDir(), "inner.json")
	put := func(name, password string) {
		check.NoError(t, os.WriteFile(path, fmt.Appendf(nil, `{"accessKey":%q,"secretKey":%q}`, name, password), 0o600))
	}
	user := &User{Secret: NewSecret("one")}
	put("inner", "one")
	own := check.Must(Follow("file:"+path, func(string) *User { return user }, zap.NewNop()))
	expect := func(what, want string, fails bool) {
		t.Helper()
		check.Equal(t, what+": failure", own.Reload() != nil, fails)
		check.Equal(t, what, own.Credentials(), Credentials{"inner", want})
	}
	put("inner", "two")
	expect("an unknown password", "one", true)
	user = &User{Secret: NewSecret("two"), Old: NewSecret("one")}
	expect("once the user has it", "two", false)
	put("other", "one")
	expect("another user", "two", true)
	put("", "")
	expect("a broken file", "two", true)
}
