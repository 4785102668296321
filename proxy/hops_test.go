package proxy_test

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// raw signs and sends a JSON header that package remoting might refuse to write.
func (c *client) raw(addr, user string, rc code.Request, fields anyHeader, body string) *remoting.Command {
	c.Helper()
	fields = maps.Clone(fields)
	fields["AccessKey"] = user
	mac := hmac.New(sha1.New, []byte(login(user).SecretKey))
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		mac.Write([]byte(fields[key]))
	}
	mac.Write([]byte(body))
	fields["Signature"] = base64.StdEncoding.EncodeToString(mac.Sum(nil))
	head := check.Must(json.Marshal(map[string]any{"code": int(rc), "version": int(code.Current), "extFields": fields}))
	frame := binary.BigEndian.AppendUint64(nil, uint64(4+len(head)+len(body))<<32|uint64(len(head)))
	conn := check.Must(net.Dial("tcp", addr))
	defer func() { _ = conn.Close() }()
	check.Must(conn.Write(slices.Concat(frame, head, []byte(body))))
	for {
		var size uint32
		check.NoError(c.T, binary.Read(conn, binary.BigEndian, &size))
		reply, text := new(remoting.Command), make([]byte, size)
		check.Must(io.ReadFull(conn, text))
		if check.NoError(c.T, reply.Parse(text)); reply.IsResponse() {
			return reply
		}
	}
}

// hiding returns a name whose size wraps to 1 in a binary header, where its rest then reads as a field.
func hiding(key, value string) string {
	const size, fieldBytes, padding = 1<<16 + 1, 7, 100
	w := header.Writer{Enc: header.Binary, Buf: []byte("z\x00\x00\x00\x00")}
	w.String(key, value)
	for size-len(w.Buf) > padding+2*fieldBytes {
		w.String("y", strings.Repeat(".", padding))
	}
	const valueSizeBytes = 4 // They follow the name, and end the last hidden value.
	w.String("y", strings.Repeat(".", size-len(w.Buf)-fieldBytes+valueSizeBytes))
	return string(w.Buf[:size])
}

func pulling(group, topic string) anyHeader {
	return anyHeader{
		"consumerGroup": group, "topic": topic, "queueId": "0", "queueOffset": "0", "maxMsgNums": "32", "sysFlag": "4",
		"commitOffset": "0", "suspendTimeoutMillis": "0", "subscription": "*", "subVersion": "0",
	}
}

func sendingTo(topic string) anyHeader {
	return anyHeader{"a": "p", "b": topic, "c": "TBW102", "d": "1", "e": "0", "f": "0", "g": "1", "h": "0"}
}

func (h anyHeader) with(key, value string) anyHeader {
	h[key] = value
	return h
}

// aclFile returns the keys of a server whose users inner and branch are in a file of RocketMQ 4.
func aclFile(t *testing.T) keys {
	home := t.TempDir()
	check.NoError(t, os.WriteFile(filepath.Join(home, "acl.yml"), []byte(`accounts:
- {accessKey: inner, secretKey: pw, admin: true}
- {accessKey: branch, secretKey: pw, topicPerms: [clicks=PUB|SUB], groupPerms: [clicks=SUB]}
`), 0o600))
	return keys{"aclEnable": "true", "rocketmqHome": home, "aclFilePath": "/acl.yml"}
}

// In all but the first and the last of these set-ups, the broker cannot judge the user, or does not.
func TestEachSetUpServesAUserItsOwnTopicAndNoOther(t *testing.T) {
	t.Parallel()
	secret := keys{"clusterSecretFile": testcluster.SecretFile(t)}
	inner := keys{"innerClientAuthenticationCredentials": fake.Guarded(nil)["innerClientAuthenticationCredentials"]}
	for name, setUp := range map[string]struct{ brokers, proxy keys }{
		"members":                  {fake.Guarded(maps.Clone(secret)), fake.Guarded(maps.Clone(secret))},
		"no cluster secret":        {fake.Guarded(nil), fake.Guarded(nil)},
		"checks only at the proxy": {inner, fake.Guarded(nil)},
		"the same among members":   {testcluster.Merge(inner, secret), fake.Guarded(maps.Clone(secret))},
		"files at the proxy":       {nil, aclFile(t)},
		"files on both":            {aclFile(t), aclFile(t)},
		"files on both members":    {testcluster.Merge(aclFile(t), secret), testcluster.Merge(aclFile(t), secret)},
		"the same with an inner user": {
			testcluster.Merge(aclFile(t), secret), testcluster.Merge(testcluster.Merge(aclFile(t), secret), inner),
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t, startCluster(t, 1, setUp.brokers), setUp.proxy)
			ledger := c.name.Name
			c.name = &mqv2.Resource{Name: "clicks"}
			c.setTopic("MIXED", 1, 1)
			if setUp.proxy["aclEnable"] == "" {
				c.addUser("branch", "Normal", "clicks")
				c.allowFrom("branch", localhost)
			}
			branch, broker := c.as("branch"), c.connect("inner")
			check.Eventually(t, "a send", func() bool { return branch.try(c.sending("own", &system{})) == nil })
			branch.expect(ok, c.acking(branch.receive().GetReceiptHandle()))
			c.contains(string(c.raw(c.addr(), "branch", code.PullMessage, pulling("clicks", "clicks"), "").Body), "own")

			master := c.cluster.Brokers[0].Addr
			half := testcluster.Send(ledger, 0, message.PropTransaction, "true", message.PropProducerGroup, "clicks")
			half.SysFlag = message.FlagPrepared
			var sent header.SendMessageResponse
			check.NoError(t, broker.OK(master, code.SendMessage, half, []byte("open")).Decode(&sent))
			broker.OK(master, code.SendMessage, testcluster.Send(ledger, 0), []byte("salary"))

			for _, attempt := range []struct {
				code   code.Request
				fields anyHeader
				want   code.Response
			}{
				{code.PullMessage, pulling("clicks", ledger), code.NoPermission},
				{code.SendMessageV2, sendingTo(ledger), code.NoPermission},
				{code.PullMessage, pulling("clicks", "clicks").with(hiding("topic", ledger), ""), code.MessageIllegal},
				{code.SendMessageV2, sendingTo("clicks").with(hiding("b", ledger), ""), code.MessageIllegal},
			} {
				reply := c.raw(c.addr(), "branch", attempt.code, attempt.fields, "planted")
				what := fmt.Sprintf("%v: %s", attempt.code, reply.Remark)
				check.Equal(t, what, code.Response(reply.Code), attempt.want)
			}
			_, offset, _ := message.ParseID(sent.MsgID)
			foreign := convert.Transaction{Broker: dev.Group, LogOffset: offset, QueueOffset: sent.QueueOffset}
			branch.expect(mqv2.Code_FORBIDDEN, &mqv2.EndTransactionRequest{
				Topic: c.name, Resolution: mqv2.TransactionResolution_COMMIT, MessageId: "id",
				TransactionId: foreign.String(),
			})
			pull := testcluster.Pull("g", ledger, 0, 0)
			stored := testcluster.Texts(t, broker.OK(master, code.PullMessage, pull, nil))
			check.Equal(t, "the other topic", fmt.Sprint(stored), "[salary]")
		})
	}
}

func TestARequestThatCannotBePassedOnFailsAlone(t *testing.T) {
	t.Parallel()
	common := fake.Guarded(keys{"clusterSecretFile": testcluster.SecretFile(t)})
	cluster := testcluster.Start(t, testcluster.Options{
		Controllers: 1, Brokers: 2, Keys: testcluster.Merge(brokerKeys, common),
		SecretFile: common["clusterSecretFile"],
	})
	c := start(t, cluster.Cluster, common)
	name := c.name.Name
	c.addUser("ads", "Normal", name+"*")
	c.setGroup(`"consumeEnable":true`)
	follower := cluster.Brokers[0].Addr
	if follower == cluster.AwaitMaster("") {
		follower = cluster.Brokers[1].Addr
	}
	for _, addr := range []string{follower, c.addr()} {
		check.Eventually(t, "a send to "+addr, func() bool { return c.sendTo(addr, login("ads")) == nil })
		pop := anyHeader{
			"consumerGroup": name, "topic": name, "queueId": "-1", "maxMsgNums": "1", "invisibleTime": "30000",
			"pollTime": "1500", "bornTime": "0", "initMode": "0", strings.Repeat("k", 70_000): "",
		}
		reply := c.raw(addr, "ads", code.PopMessage, pop, "")
		check.Equal(t, string(reply.Remark), code.Response(reply.Code), code.MessageIllegal)

		wide := anyHeader{}
		for i := range 1022 { // The signature takes two more.
			wide[fmt.Sprint("f", i)] = ""
		}
		c.raw(addr, "ads", code.HeartBeat, wide,
			fmt.Sprintf(`{"clientID":"w","consumerDataSet":[{"groupName":"%s-new"}]}`, name))
		check.NoError(t, c.sendTo(addr, login("ads")))
	}
	c.as("ads").expect(mqv2.Code_PAYLOAD_TOO_LARGE, &mqv2.EndTransactionRequest{
		Topic: c.name, MessageId: strings.Repeat("A", 9<<20),
		TransactionId: convert.Transaction{Broker: dev.Group}.String(),
	})
	c.as("ads").expect(ok, c.sending("text", &system{}))
	check.Equal(t, "closed connections", cluster.Logged.FilterMessageSnippet("does not speak").Len(), 0)
}

// The broker refuses a pull of this retry topic by a rule that needs its own tables.
func TestAProxyRefusesWhatOnlyTheMasterCanJudge(t *testing.T) {
	t.Parallel()
	common := fake.Guarded(keys{"clusterSecretFile": testcluster.SecretFile(t)})
	c := start(t, startCluster(t, 1, common), common)
	name := c.name.Name
	c.setGroup(`"consumeEnable":true`)
	retries := message.RetryPrefix + name + "_" + name
	c.admin(code.UpdateAndCreateTopic, testcluster.NewTopic(retries, 1), "")
	c.addUser("shop", "Normal", name+"_*")
	c.allowFrom("shop", localhost)
	check.Eventually(t, "the proxy knows the rules", func() bool { return c.sendTo(c.addr(), login("shop")) == nil })
	for _, addr := range []string{c.cluster.Brokers[0].Addr, c.addr()} {
		reply := c.raw(addr, "shop", code.PullMessage, pulling(name+"_eu", retries), "")
		c.contains(string(reply.Remark), "no permission to access Group:"+name+" ")
	}
}
