package pop_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func TestMemory(t *testing.T) {
	broadcast(t, "of members is charged to their user", func(t *testing.T, f *fixture) {
		f.Env.Leases = brokertest.Account(limits.LeaseKind, 200)
		id := func(i int) string { return fmt.Sprintf("%01024d", i) }
		f.call.User = "a"
		n := 0
		for ; f.pop(f.joining(id(n))).err == nil; n++ {
			check.Equal(t, "they are refused in time", n < 20, true)
		}
		brokertest.Refused(t, f.pop(f.joining(id(n))).err, code.SystemBusy, "User:a")
		check.Equal(t, "they are counted", f.state.Size() > 150, true)
		f.service.Leave("G", id(0))
		check.NoError(t, f.pop(f.joining(id(n))).err)
		f.call.User = "b"
		check.NoError(t, f.pop(f.joining("b")).err)
	})
	scenario(t, "holds only a digest of a long attempt id", func(t *testing.T, f *fixture) {
		attempt := strings.Repeat("a", 256)
		f.send("x")
		f.pop(ordered(attempt)).is("x")
		check.Equal(t, "it is repeated", len(f.pop(ordered(attempt)).Messages), 1)
		check.Equal(t, "it is kept", strings.Contains(string(f.state.Encode(nil)), attempt), false)
	})
}
