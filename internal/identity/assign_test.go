package identity

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestNoWaitOverridesAnAssignment(t *testing.T) {
	for _, assigns := range []bool{false, true} {
		var n Name
		now, stranger := time.Unix(1000, 0), Claim{ID: 2, Addr: "b"}
		n.Claim(Claim{ID: 1, Addr: "a"}, Presence{}, now)
		n.Claim(stranger, Presence{Living: true, Heard: now}, now)
		if assigns {
			n.Assign("a")
		}
		for range 20 {
			now = now.Add(10 * time.Second)
			n.Claim(stranger, Presence{}, now)
		}
		check.Equal(t, "the stranger has the name", n.Admits(stranger), !assigns)
	}
}
