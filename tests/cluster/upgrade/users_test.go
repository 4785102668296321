package upgrade

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/tests/cluster/olddata"
)

func TestUsersRefuseNoPeerUntilTheUpgradeIsFinished(t *testing.T) {
	long(t)
	old, current := build(t, latestRelease(t)), testcluster.Binary(t)
	c := &cluster{
		Client:  testcluster.NewClient(t, nil).As(olddata.Admin, olddata.AdminPassword),
		toolEnv: []string{"ROCKETMQ_ACCESS_KEY=" + olddata.Admin, "ROCKETMQ_SECRET_KEY=" + olddata.AdminPassword},
		brokerKeys: keys{
			"authenticationEnabled": "true", "authorizationEnabled": "true",
			"initAuthenticationUser": fmt.Sprintf(`{"username":%q,"password":%q}`,
				olddata.Admin, olddata.AdminPassword),
			"innerClientAuthenticationCredentials": `{"accessKey":"inner","secretKey":"pw"}`,
		},
	}
	l := startLoad(c.start(old))
	l.roll(current, nil)
	l.restart(l.awaitInSync(), old) // The former master now follows a new one.
	for _, p := range l.brokers {
		l.restart(p, current)
	}
	l.finish(current)
	l.failOver(current)
	for _, p := range l.processes() {
		check.Equal(t, p.Name+" has refused a peer", strings.Contains(p.Log(), "has not proved"), false)
	}
	expectPlainReplicationRefused(l.awaitInSync(), "has not proved a super user")
	l.verify()
}
