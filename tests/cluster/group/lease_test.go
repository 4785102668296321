package group

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// readers is a pair of replicas on two hosts, with a message that the users leaver and stayer may read.
type readers struct {
	*testcluster.Cluster
	master, follower *testcluster.Server
}

func startReaders(t *testing.T, controllers int, keys testcluster.Keys) readers {
	c := testcluster.Start(t, testcluster.Options{
		Controllers: controllers, FixedPorts: true, Keys: testcluster.Merge(keys, testcluster.Keys{
			"authenticationEnabled": "true", "brokerName": "broker-a", "minInSyncReplicas": "1",
			"initAuthenticationUser": `{"username":"root","password":"pw"}`,
		}),
	})
	c.Client = c.As("root", "pw")
	for id, role := range []string{"ASYNC_MASTER", "SLAVE"} {
		host := fmt.Sprint("127.0.0.", 2+id)
		own := testcluster.Keys{"bindAddress": host, "brokerIP1": host, "brokerIP2": host}
		if controllers == 0 {
			own["brokerId"], own["brokerRole"] = fmt.Sprint(id), role
		}
		c.AddBroker(own)
	}
	r := readers{c, c.Brokers[0], c.Brokers[1]}
	if controllers > 0 {
		c.AwaitInSync(2)
		if c.AwaitMaster("") != r.master.Addr {
			r.master, r.follower = r.follower, r.master
		}
	}
	c.Served(r.master.Addr, code.UpdateAndCreateTopic, testcluster.NewTopic("T", 1), nil)
	c.OK(r.master.Addr, code.UpdateAndCreateSubscriptionGroup, nil, []byte(`{"groupName":"G"}`))
	for _, name := range []string{"leaver", "stayer"} {
		c.OK(r.master.Addr, code.AuthCreateUser, &header.CreateUserRequest{Username: name}, []byte(`{"password":"pw"}`))
	}
	c.OK(r.master.Addr, code.SendMessage, testcluster.Send("T", 0), []byte("salary"))
	time.Sleep(10 * time.Second)
	check.Equal(t, "a read at first", r.read("leaver"), code.Success)
	return r
}

func (r readers) read(user string) code.Response {
	reply := r.As(user, "pw").Reply(r.follower.Addr, code.PullMessage, testcluster.Pull("G", "T", 0, 0), nil)
	return code.Response(reply.Code)
}

func TestRevokedRightEndsAtAReplicaThatIsCutOff(t *testing.T) {
	for name, controllers := range map[string]int{"controllers": 1, "fixed roles": 0} {
		t.Run(name, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				r := startReaders(t, controllers, nil)
				held := testcluster.Pull("G", "T", 0, 1)
				held.SysFlag |= 2
				held.SuspendTimeoutMillis = time.Hour.Milliseconds()
				a, b := netip.MustParseAddr(hostOf(r.master)), netip.MustParseAddr(hostOf(r.follower))
				simnet.Of(t).Cut(a, b)
				simnet.Of(t).Cut(b, a)
				cut := time.Now()
				time.Sleep(15 * time.Second)
				r.Served(r.master.Addr, code.AuthDeleteUser, &header.DeleteUserRequest{Username: "leaver"}, nil)
				_, _ = r.As("leaver", "pw").Call(r.follower.Addr, code.PullMessage, held, nil)
				if waited := time.Since(cut); waited < 20*time.Second || waited > 30*time.Second {
					t.Errorf("the held pull ended %v after the cut", waited)
				}
				check.Equal(t, "the deleted user's read", r.read("leaver"), code.ServiceNotAvailable)
				check.Equal(t, "the operator's read", r.read("root"), code.Success)
				r.As("stayer", "pw").OK(r.follower.Addr, code.GetBrokerRuntimeInfo, nil, nil)
				list := r.Reply(r.follower.Addr, code.AuthListUser, nil, nil)
				check.Equal(t, "a proxy's copy", code.Response(list.Code), code.ServiceNotAvailable)

				simnet.Of(t).Restore(a, b)
				simnet.Of(t).Restore(b, a)
				time.Sleep(20 * time.Second)
				check.Equal(t, "the deleted user's read afterwards", r.read("leaver"), code.NoPermission)
				check.Equal(t, "another user's read afterwards", r.read("stayer"), code.Success)
			})
		})
	}
}

func TestGroupWithoutAMasterKeepsItsUsers(t *testing.T) {
	for name, c := range map[string]struct {
		controllers int
		keys        testcluster.Keys
	}{
		"the controllers are down too": {1, nil},
		"a plain slave":                {0, nil},
		"an acting master":             {0, testcluster.Keys{"enableSlaveActingMaster": "true"}},
	} {
		t.Run(name, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				r := startReaders(t, c.controllers, c.keys)
				r.Crash(append(r.Quorum, r.master)...)
				time.Sleep(40 * time.Second)
				check.Equal(t, "a read", r.read("stayer"), code.Success)
			})
		})
	}
}

func TestFixedSlaveBelievesOnlyHalfOfTheNameServersOrMore(t *testing.T) {
	for name, c := range map[string]struct {
		others []string // The further name servers. Those on 127.0.0.2 are lost with the master.
		want   code.Response
	}{
		"it reaches one of two":   {[]string{"127.0.0.2:1"}, code.Success},
		"it reaches one of three": {[]string{"127.0.0.2:1", "127.0.0.2:2"}, code.ServiceNotAvailable},
		"two of three are down":   {[]string{"127.0.0.1:1", "127.0.0.1:2"}, code.Success},
	} {
		t.Run(name, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				r := startReaders(t, 0, nil)
				list := strings.Join(append(c.others, r.Names), ";")
				r.Crash(r.follower)
				r.follower.Conf["namesrvAddr"] = list
				r.Restart(r.follower)
				time.Sleep(10 * time.Second)
				master := netip.MustParseAddr(hostOf(r.master))
				for _, other := range []string{r.follower.Addr, r.Names} {
					simnet.Of(t).Cut(master, netip.MustParseAddrPort(other).Addr())
					simnet.Of(t).Cut(netip.MustParseAddrPort(other).Addr(), master)
				}
				time.Sleep(3 * time.Minute) // The name server drops the master.
				check.Equal(t, "a read", r.read("stayer"), c.want)
			})
		})
	}
}

func TestEmptiedReplicaDoesNotDenyItsGroupsUsers(t *testing.T) {
	for name, controllers := range map[string]int{"controllers": 1, "fixed roles": 0} {
		t.Run(name, func(t *testing.T) {
			simnet.InVirtualTime(t, func(t *testing.T) {
				r := startReaders(t, controllers, nil)
				a, b := netip.MustParseAddr(hostOf(r.master)), netip.MustParseAddr(hostOf(r.follower))
				r.Crash(r.follower)
				r.Wipe(r.follower)
				simnet.Of(t).Cut(a, b)
				simnet.Of(t).Cut(b, a)
				r.Restart(r.follower)
				for range 20 {
					check.Equal(t, "a read before the copy", r.read("stayer"), code.ServiceNotAvailable)
					time.Sleep(time.Second)
				}
				simnet.Of(t).Restore(a, b)
				simnet.Of(t).Restore(b, a)
				for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
					if r.read("stayer") == code.NoPermission {
						t.Fatal("a user was denied during the copy")
					}
				}
				check.Equal(t, "a user's read afterwards", r.read("stayer"), code.Success)
				check.Equal(t, "a stranger's read afterwards", r.read("stranger"), code.NoPermission)
			})
		})
	}
}
