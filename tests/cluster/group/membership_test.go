package group

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const innerKey = "innerClientAuthenticationCredentials"

func userKeys(inner string) testcluster.Keys {
	return testcluster.Keys{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"initAuthenticationUser": `{"username":"root","password":"pw"}`,
		innerKey:                 `{"accessKey":"` + inner + `","secretKey":"pw"}`,
	}
}

// startWithUsers starts three controllers and three replicas. Only the files of the replicas have the keys.
func startWithUsers(t *testing.T, keys testcluster.Keys) *fixture {
	f := &fixture{testcluster.Start(t, testcluster.Options{Controllers: 3, Keys: keys, FixedPorts: true})}
	f.Client = f.As("root", "pw")
	for range 3 {
		f.AddBroker(nil)
	}
	f.AwaitInSync(3)
	return f
}

// openServers counts the name servers and controllers that show their settings to a user.
func (f *fixture) openServers(user string) (n int) {
	client := f.As(user, "pw")
	if _, err := client.Call(f.Names, code.GetNamesrvConfig, nil, nil); err == nil {
		n++
	}
	for _, addr := range f.Controllers {
		if _, err := client.Call(addr, code.GetControllerConfig, nil, nil); err == nil {
			n++
		}
	}
	return n
}

// roll restarts one replica at a time with changed keys.
func (f *fixture) roll(changes testcluster.Keys) {
	for _, b := range f.Brokers {
		f.Shutdown(b)
		b.Conf = testcluster.Merge(b.Conf, changes)
		f.Restart(b)
		time.Sleep(3 * time.Second)
		f.AwaitInSync(3)
	}
}

func (f *fixture) refusedPeers() int {
	return f.Logged.FilterMessageSnippet("has not proved membership").Len()
}

func TestUsersCloseNameServersAndControllers(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startWithUsers(t, userKeys("inner"))
		master := f.AwaitMaster("")
		f.OK(master, code.AuthCreateUser, &header.CreateUserRequest{Username: "app"}, []byte(`{"password":"pw"}`))
		check.Equal(t, "refusals of members", f.refusedPeers(), 0)
		check.Equal(t, "open to a super user", f.openServers("root"), 4)
		f.OK(master, code.AuthCreateUser, &header.CreateUserRequest{Username: "monitor"}, []byte(`{"password":"pw"}`))
		f.OK(master, code.AuthCreateACL, &header.CreateAclRequest{Subject: "User:monitor"},
			[]byte(`{"policies":[{"entries":[{"actions":["Get"],"decision":"Allow","resource":"Cluster:*"}]}]}`))
		f.until("a monitor reads the settings", func() bool { return f.openServers("monitor") == 4 })
		wipe := f.As("monitor", "pw").Reply(f.Names, code.WipeWritePermOfBroker, nil, nil)
		check.Equal(t, "a monitor's change", code.Response(wipe.Code), code.NoPermission)

		const raft = code.Request(1900)
		for addr, codes := range map[string][]code.Request{
			f.Names: {
				code.RegisterBroker, code.UnregisterBroker, code.BrokerHeartbeat, code.WipeWritePermOfBroker,
				code.PutKVConfig, code.GetNamesrvConfig, code.UpdateNamesrvConfig, code.GetDiagnostics,
			},
			f.Controllers[0]: {
				raft, code.BrokerHeartbeat, code.ControllerRegisterBroker, code.ControllerElectMaster,
				code.ControllerAlterSyncStateSet, code.UpdateControllerConfig, code.GetDiagnostics, code.ReviveSite,
			},
			master: {code.HandOver, code.NotifyBrokerRoleChanged}, // The stranger has a controller's address.
		} {
			for _, rc := range codes {
				for _, user := range []string{"", "app"} {
					got := code.Response(f.As(user, "pw").Reply(addr, rc, nil, nil).Code)
					check.Equal(t, rc.String()+" of the user "+user, got, code.NoPermission)
				}
			}
		}

		f.Crash(f.Brokers...)
		f.Shutdown(f.Quorum[0])
		f.Restart(f.Quorum[0])
		check.Equal(t, "open without brokers", f.openServers(""), 0)
		f.Restart(f.Brokers...)
		f.AwaitInSync(3)
	})
}

func TestInnerUserChangesAndUsersGoWithoutARefusal(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startWithUsers(t, userKeys("inner"))
		f.OK(f.AwaitMaster(""), code.AuthCreateUser, &header.CreateUserRequest{Username: "inner2"},
			[]byte(`{"password":"pw","userType":"Super"}`))
		f.roll(userKeys("inner2"))
		f.Served(f.AwaitMaster(""), code.AuthDeleteUser, &header.DeleteUserRequest{Username: "inner"}, nil)
		check.Equal(t, "refusals of members", f.refusedPeers(), 0)
		check.Equal(t, "open after the change", f.openServers(""), 0)

		f.Crash(f.Brokers...)
		for _, b := range f.Brokers {
			for key := range userKeys("") {
				delete(b.Conf, key)
			}
		}
		f.Restart(f.Brokers...)
		f.until("the servers open", func() bool { return f.openServers("") == 4 })
	})
}

func TestSuperUserOfAnEmptyBrokerIsConfirmedByTheOthers(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startWithUsers(t, userKeys("inner"))
		f.AddBroker(userKeys("root"))
		f.AwaitInSync(4)
	})
}

func TestRunningClusterClosesAfterItsLastStep(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := startWithUsers(t, nil)
		f.roll(testcluster.Merge(userKeys("inner"), testcluster.Keys{
			"authenticationEnabled": "false", "authorizationEnabled": "false",
		}))
		f.roll(testcluster.Merge(userKeys("inner"), testcluster.Keys{"authLogOnly": "true"}))
		time.Sleep(100 * time.Second)
		check.Equal(t, "open with authLogOnly", f.openServers(""), 4)
		f.roll(testcluster.Keys{"authLogOnly": "false"})
		time.Sleep(100 * time.Second)
		check.Equal(t, "refusals of members", f.refusedPeers(), 0)
		check.Equal(t, "open at the end", f.openServers(""), 0)
	})
}

// The proof at a replication port needs TLS, and so real time.
func TestOnlyASuperUserCopiesTheLog(t *testing.T) {
	for _, mode := range []string{"permissive", "disabled"} {
		c := testcluster.Start(t, testcluster.Options{Keys: testcluster.Keys{"tls.server.mode": mode}})
		c.Client = c.As("root", "pw")
		master := c.AddBroker(testcluster.Merge(userKeys("inner"), testcluster.Keys{
			"brokerName": "a", "totalReplicas": "2", "haListenPort": c.FreePort(),
		}))
		c.Served(master.Addr, code.UpdateAndCreateTopic, testcluster.NewTopic("T", 1), nil)
		c.OK(master.Addr, code.AuthCreateUser, &header.CreateUserRequest{Username: "app"}, []byte(`{"password":"pw"}`))
		c.OK(master.Addr, code.SendMessage, testcluster.Send("T", 0), []byte("salary"))
		slave := testcluster.Keys{
			"brokerName": "a", "brokerRole": "SLAVE", "brokerId": "7",
			"haMasterAddress": "127.0.0.1:" + master.Conf["haListenPort"],
		}
		for _, inner := range []string{
			"", `{"accessKey":"app","secretKey":"pw"}`, `{"accessKey":"inner","secretKey":"guessed"}`,
		} {
			c.Logged.TakeAll()
			stranger := c.AddBroker(testcluster.Merge(slave, testcluster.Keys{innerKey: inner}))
			check.Eventually(t, "the stranger gives up", func() bool {
				return c.Logged.FilterMessageSnippet("no replication from the master").Len() > 0
			})
			check.Equal(t, "the stranger's log", c.Status(stranger.Addr)["commitLogMaxOffset"], "0")
			c.Crash(stranger)
		}
		member := c.AddBroker(testcluster.Merge(slave, userKeys("root")))
		check.Eventually(t, "the member has the message", func() bool {
			reply := c.Reply(member.Addr, code.PullMessage, testcluster.Pull("TOOLS_CONSUMER", "T", 0, 0), nil)
			return strings.Contains(string(reply.Body), "salary") && c.Status(member.Addr)["commitLogMaxOffset"] != "0"
		})
	}
}

func TestLostKeyLetsNoStrangerCopyTheLog(t *testing.T) {
	for _, keepsInitialUser := range []bool{true, false} {
		c := testcluster.Start(t, testcluster.Options{})
		c.Client = c.As("root", "pw")
		key := filepath.Join(t.TempDir(), "key")
		check.NoError(t, os.WriteFile(key, []byte(strings.Repeat("k", 32)), 0o600))
		users := testcluster.Merge(userKeys(""), testcluster.Keys{innerKey: ""})
		master := c.AddBroker(testcluster.Merge(users, testcluster.Keys{
			"brokerName": "a", "totalReplicas": "2", "haListenPort": c.FreePort(), "authKeyPath": key,
		}))
		c.Served(master.Addr, code.UpdateAndCreateTopic, testcluster.NewTopic("T", 1), nil)
		c.OK(master.Addr, code.AuthUpdateUser, &header.UpdateUserRequest{Username: "root"}, []byte(`{"password":"pw"}`))
		c.Shutdown(master)
		check.NoError(t, os.Rename(key, key+".copy"))
		if !keepsInitialUser {
			master.Conf["initAuthenticationUser"] = ""
		}
		c.Restart(master)

		slave := testcluster.Keys{
			"brokerName": "a", "brokerRole": "SLAVE", "brokerId": "7",
			"haMasterAddress": "127.0.0.1:" + master.Conf["haListenPort"],
		}
		stranger := c.AddBroker(slave)
		check.Eventually(t, "the stranger is refused", func() bool { return (&fixture{c}).refusedPeers() > 0 })
		check.Equal(t, "the stranger's log", c.Status(stranger.Addr)["commitLogMaxOffset"], "0")
		c.Crash(stranger)
		if keepsInitialUser {
			users["authKeyPath"] = key + ".copy"
			member := c.AddBroker(testcluster.Merge(slave, users))
			check.Eventually(t, "a member follows", func() bool {
				return c.Status(member.Addr)["commitLogMaxOffset"] != "0"
			})
		}
	}
}

// The name server's file does not ask for TLS, which needs real time.
func TestNameServerAsksABrokerThatEnforcesTLS(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{})
	c.AddBroker(testcluster.Merge(userKeys("inner"), testcluster.Keys{
		"tls.server.mode": "enforcing", "tls.test.mode.enable": "true",
	}))
	check.Eventually(t, "the name server refuses a stranger, and serves a super user", func() bool {
		_, unsigned := c.Call(c.Names, code.GetNamesrvConfig, nil, nil)
		_, signed := c.As("root", "pw").Call(c.Names, code.GetNamesrvConfig, nil, nil)
		return unsigned != nil && signed == nil
	})
}

// The client has the address of the replicas. Their proof needs TLS, and so real time.
func TestOnlyAMemberStatesTheAddressOfAClient(t *testing.T) {
	f := startWithUsers(t, userKeys("inner"))
	master := f.AwaitMaster("")
	f.Served(master, code.UpdateAndCreateTopic, testcluster.NewTopic("T", 1), nil)
	const near, far = "127.0.0.1", "192.0.2.7"
	for _, source := range []string{near, far} { // Each user is named after the address that its rule allows.
		f.OK(master, code.AuthCreateUser, &header.CreateUserRequest{Username: source}, []byte(`{"password":"pw"}`))
		f.OK(master, code.AuthCreateACL, &header.CreateAclRequest{Subject: "User:" + source}, fmt.Appendf(nil,
			`{"policies":[{"entries":[{"resource":"*","actions":["Pub"],"decision":"Allow","sourceIps":[%q]}]}]}`,
			source))
	}
	for _, b := range f.Brokers {
		f.until("a send from the allowed address", func() bool {
			_, err := f.As(near, "pw").Call(b.Addr, code.SendMessage, testcluster.Send("T", 0), []byte("m"))
			return err == nil
		})
	}
	forged := rocketmq.WithFields(testcluster.Send("T", 0), rocketmq.HopField, far+":1")
	reply := f.As(far, "pw").Reply(master, code.SendMessage, forged, []byte("m"))
	check.Equal(t, "a send with a forged mark", code.Response(reply.Code), code.NoPermission)

	relayed := f.Dial(master)
	keeper := proxyproto.Header{Source: netip.MustParseAddrPort(far + ":1"), Tag: handoff.RelayTag}
	check.Must(relayed.Write(append(keeper.Bytes(), 0)))
	f.until("a forged header of a port keeper is refused", func() bool { return f.refusedPeers() > 0 })
}
