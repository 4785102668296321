package clustercmd

import (
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// swapBroker starts a broker with a new store before it stops the one of the same name.
func swapBroker(t *testing.T, secret, heartbeatMs string) (_ *daily, assign string) {
	keys := testcluster.Merge(withUsers, testcluster.Keys{"brokerName": "a", "brokerHeartbeatInterval": heartbeatMs})
	d := &daily{shell: start(t, testcluster.Options{Keys: keys, SecretFile: secret})}
	d.signAs("root", "root-secret")
	old := d.AddBroker(nil)
	d.AwaitRoute("a")
	next := d.AddBroker(nil)
	d.await("status", "CastorSecondHistory")
	d.Crash(old)
	assign = "assignBrokerName -b a -a " + next.Addr
	if reason := d.As("root", "root-secret").Status(next.Addr)["notReady"]; !strings.Contains(reason, assign) {
		t.Errorf("the refused broker is not ready for the reason %q", reason)
	}
	return d, assign
}

func TestAnOverlappingReplacementGetsTheNameAfterAMinute(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		d, _ := swapBroker(t, "", "1000")
		time.Sleep(55 * time.Second)
		d.expect("topic create T", 1)
		time.Sleep(10 * time.Second)
		d.expect("topic create T", 0)
		d.expect("status", 0, "CastorSecondHistory", "!NotReady")
		d.mqadmin("dismissConflicts")
		d.expect("status", 0, "!CastorSecondHistory")
	})
}

// The administrator of castor init has the cluster secret, and other super users lack it. The network of
// virtual time has no proof of membership.
func TestASuperUserAssignsANameWhileNoBrokerIsRegistered(t *testing.T) {
	t.Parallel()
	secret := testcluster.SecretFile(t)
	for _, ofTool := range []string{secret, ""} {
		d, assign := swapBroker(t, secret, "100")
		d.await("topic list", "no broker")
		d.env[cluster.SecretVariable] = ofTool
		answers := func(want string) {
			check.Until(t, want, func() (any, bool) {
				var out output
				d.runMqadmin(assign, &out, &out)
				return out.String(), strings.Contains(out.String(), want)
			})
		}
		if ofTool == "" {
			d.signAs("root", "wrong")
			answers("does not know the signature")
			d.signAs("root", "root-secret")
		}
		answers("belongs to the broker group")
		d.AwaitRoute("a")
		d.mqadmin("dismissConflicts")
		d.expect("status", 0, "!CastorSecondHistory")
	}
}
