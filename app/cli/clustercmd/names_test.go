package clustercmd

import (
	"os"
	"path/filepath"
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

func TestAnOverlappingReplacementGetsTheNameOnlyByTheCommand(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		d, assign := swapBroker(t, "", "1000")
		time.Sleep(3 * time.Minute)
		d.expect("topic create T", 1)
		d.mqadmin(assign)
		d.AwaitRoute("a")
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

// restartNameServer restarts it at its address, with the folder of a file.
func (d *daily) restartNameServer(kvConfigPath string) {
	s := d.NameServer
	d.Crash(s)
	_, s.Conf["listenPort"], _ = strings.Cut(s.Addr, ":")
	s.Conf["kvConfigPath"] = kvConfigPath
	d.Restart(s)
}

func TestANameServerWithoutItsFilesLearnsOfAStrangerAgain(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		d, _ := swapBroker(t, "", "1000")
		owner, stranger := d.Brokers[0], d.Brokers[1]
		d.Crash(stranger)
		d.restartNameServer(filepath.Join(t.TempDir(), "kv.json"))
		d.Restart(stranger)
		time.Sleep(5 * time.Second)
		d.expect("topic create T", 1)
		d.Restart(owner)
		d.AwaitRoute("a")
		d.expect("topic create T", 0)

		d.Crash(owner)
		d.mqadmin("assignBrokerName -b a -a " + stranger.Addr)
		d.AwaitRoute("a")
		d.restartNameServer(filepath.Join(t.TempDir(), "kv.json"))
		d.AwaitRoute("a") // It has forgotten that it was refused.
	})
}

func TestAnEmptyBrokerFoundsNoSecondGroupWhileTheOwnerIsAway(t *testing.T) {
	t.Run("it returns", func(t *testing.T) { loseControllers(t, true) })
	t.Run("it is given up", func(t *testing.T) { loseControllers(t, false) })
}

func TestAGroupIsFoundedAfterASingleBrokerOfItsName(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		d := &daily{shell: start(t, testcluster.Options{Controllers: 1, FixedPorts: true})}
		single := d.AddBroker(map[string]string{"enableControllerMode": "false", "brokerId": "0"})
		d.AwaitRoute(single.Conf["brokerName"])
		time.Sleep(time.Second)
		d.Crash(single)
		d.restartNameServer(d.NameServer.Conf["kvConfigPath"])
		first := d.AddBroker(nil)
		check.Equal(t, "the master", d.AwaitMaster(""), first.Addr)
	})
}

func loseControllers(t *testing.T, ownerReturns bool) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		d := &daily{shell: start(t, testcluster.Options{Controllers: 1, Brokers: 1, FixedPorts: true})}
		name := d.Brokers[0].Conf["brokerName"]
		d.AwaitRoute(name)
		time.Sleep(time.Second)
		owner, controller := d.Brokers[0], d.Quorum[0]
		d.Crash(owner, controller)
		d.restartNameServer(d.NameServer.Conf["kvConfigPath"])
		check.NoError(t, os.RemoveAll(controller.Conf["controllerStorePath"]))
		d.Restart(controller)
		empty := d.AddBroker(nil)
		time.Sleep(time.Minute)
		d.expect("topic create T", 1)
		want := owner
		if ownerReturns {
			d.Restart(owner)
		} else {
			want = empty
			d.mqadmin("deleteKvConfig -s CASTOR_DEPARTED_BROKERS -k " + name)
		}
		check.Equal(t, "the master", d.AwaitMaster(""), want.Addr)
		d.AwaitRoute(name)
	})
}
