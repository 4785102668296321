package container

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/routewalk"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// The name server enforces the secret, so a broker that did not inherit it could not register.
func TestBrokersInheritTheClusterSecret(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	check.NoError(t, os.WriteFile(secret, []byte(strings.Repeat("s", 32)), 0o600))
	f := newFixtureWithSecret(t, secret)
	files, _ := f.dledgerFiles("")
	one, _ := f.container(files[0], f.file("a0", "brokerRole=SYNC_MASTER"))
	two, _ := f.container(files[1], f.file("a1", "brokerRole=SLAVE brokerId=1 syncBrokerMemberGroupPeriod=50"))
	for _, name := range []string{"r", "a"} {
		f.send(one, name, "text")
		f.holds(two, name, "text")
	}
	routewalk.Check(t, one.servers[0].Addr().String(), one.tls, []remoting.Route{
		{Code: code.AddBroker}, {Code: code.RemoveBroker},
		{Code: code.GetBrokerConfig}, {Code: code.UpdateBrokerConfig},
	})
}
