package clustercmd

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAUserChangesOverToANewPassword(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		works := func(password string) bool {
			d.signAs("shop", password)
			defer d.signAs("root", "root-secret")
			exit, _ := d.try("user show shop", "")
			return exit == 0
		}
		d.expect("user create shop -super -password-file - < one-secret", 0)
		d.expect("user update shop -keep-old", 1, "needs the new password")
		d.expect("user update shop -end-old", 1, "only one password")
		d.expect("user update shop -end-old -super=false", 1, "without other changes")
		d.expect("user update inner -keep-old -password-file - < x-secret", 1, "castor rotate inner")
		d.expect("user update shop -keep-old -password-file - < two-secret", 0, "Updated")
		d.expect("user update shop -keep-old -password-file - < three-secret", 1, "end the old one first")
		d.expect("user show shop", 0, "Old password: valid; no use seen")
		check.Equal(d.t, "both work", works("two-secret") && works("one-secret"), true)
		for _, g := range d.groups {
			shown := check.Must(d.admin().User(d.t.Context(), g.Addr, "shop"))
			check.Equal(d.t, "what Apache's tools see", shown.Password, "two-secret")
		}
		time.Sleep(3 * time.Minute)
		d.expect("user show shop", 0, "Old password: valid; last used .*, 3.* ago$")
		d.expect("user show shop -json", 0, `"lastUsedMs": ?[1-9]`)

		d.signAs("shop", "one-secret")
		d.expect("user update shop -end-old", 1, "signs with the old password")
		d.signAs("root", "root-secret")
		d.expect("user update shop -end-old", 0, "Ended the old password")
		d.expect("user show shop", 0, "!Old password")
		check.Equal(d.t, "only the new one works", works("two-secret") && !works("one-secret"), true)
	})
}
