package console

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestHistoryShowsChangesAsText(t *testing.T) {
	c, a, cfg := twoGroups(t, nil)
	v := visit(t, Config{Admin: cfg})
	topic := testcluster.NewTopic("kept", 1)
	c.OK(a, code.UpdateAndCreateTopic, topic, nil)
	topic.Attributes = "+deletion.protection=true"
	c.OK(a, code.UpdateAndCreateTopic, topic, nil)
	c.OK(a, code.UpdateQuotas, nil, []byte(`[{"subject":"User:<b>x</b>","limits":{"connections":5}}]`))
	v.shows("/history?subject=kept", "Topic:kept Changed attributes.deletion.protection: - -> true.*Topic:kept Created")
	v.hides(v.shows("/history?subject=User:*", "User:<b>x</b> Changed"), "Topic:kept") // A tag would not be shown.
	v.expect("POST /topic/delete?topic=kept", "confirmed=yes", "is protected against deletion")
	c.Crash(c.Brokers[1])
	v.shows("/history", "The changes of a broker group may be missing. b: ")
	v.shows("/history?lang=zh", "变更历史.*已创建")
	v.hides(v.get("/history"), "no broker of")
}

func TestHistoryNamesASwitchAndTheReplicaOfASetting(t *testing.T) {
	t.Parallel()
	_, cfg := startCluster(t, withUsers, auth.Credentials{AccessKey: "root", SecretKey: "root-secret"})
	v, admin := logInAs(t, cfg, "root"), adminclient.New(cfg)
	id := captures(`/switch\?broker=broker-a&amp;id=(\d)`, v.shows("/", "Make master"))[0]
	v.ask("/switch?broker=broker-a&id="+id, "", "Make replica")("Done")
	v.shows("/history", `Broker:broker-a Changed master: replica \d at \S+ -> replica `+id+` at \S+ root 127.0.0.1:`)

	var master, follower string
	check.Eventually(t, "the new master is registered", func() bool {
		brokers := check.Must(admin.Brokers(t.Context(), ""))
		master, follower = brokers[0].Addr, brokers[len(brokers)-1].Addr
		return len(brokers) == 3 && !slices.ContainsFunc(brokers, func(b adminclient.Broker) bool {
			return fmt.Sprint(b.ID) == id
		})
	})
	for addr, setting := range map[string]string{follower: "coldReadPacingEnable=false", master: "fileReservedTime=9"} {
		update := cluster.Request{Code: code.UpdateBrokerConfig, Body: []byte(setting)}
		check.NoError(t, admin.Do(t.Context(), addr, update))
	}
	v.shows("/history", `coldReadPacingEnable: true -> false root \S+ broker-a · `+follower)
	text := check.Must(admin.History(t.Context(), adminext.HistoryQuery{Limit: 10})).Text(time.UTC)
	for _, want := range []string{
		`broker-a on ` + follower + ` changed .*\n +coldReadPacing`, `broker-a changed .*\n +fileReservedTime`,
		`broker-a changed by root .*CONTROLLER_ELECT_MASTER\)\n +master: `,
	} {
		check.Equal(t, want+" in "+text, regexp.MustCompile(want).MatchString(text), true)
	}
}

func TestHistoryHasARemovedReplicaButNoNameThatNobodyHasChecked(t *testing.T) {
	t.Parallel()
	_, cfg := startCluster(t, nil, auth.Credentials{AccessKey: "anybody", SecretKey: "anything"})
	v, admin := visit(t, Config{Admin: cfg}), adminclient.New(cfg)
	id := captures(`/switch\?broker=broker-a&amp;id=(\d)`, v.shows("/", "Make master"))[0]
	report := check.Must(status.Read(t.Context(), admin, status.Options{}))
	check.NoError(t, admin.CleanBrokerData(t.Context(), report.Quorums[0].Addrs(),
		header.CleanControllerBrokerDataRequest{
			BrokerName: "broker-a", BrokerControllerIdsToClean: id, IsCleanLivingBroker: true,
		}))
	v.hides(v.shows("/history", `Broker:broker-a Changed replica `+id+`: \S+ -> - 127.0.0.1:`), "anybody")
}
