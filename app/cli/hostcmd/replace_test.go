package hostcmd

import (
	"testing"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAReplacementWaitsUntilNoHostListsTheOldOne(t *testing.T) {
	for _, c := range []struct {
		path, controllers string
		waits             bool
	}{
		{"/data/parts/broker.conf", "b:9878;c:9878;d:9878", false},
		{"/data/parts/broker.conf", "a:9878;b:9878;c:9878;d:9878", true},
		{"/etc/castor/broker.conf", "a:9878;b:9878;c:9878", false}, // Only its operator would change that.
	} {
		r := status.ReplicaStatus{Addr: "d:10911"}
		r.State.Config = map[string]string{"brokerConfigPath": c.path, "controllerAddr": c.controllers}
		v := view{&status.Status{Groups: []status.GroupStatus{{Replicas: []status.ReplicaStatus{r}}}}}
		check.Equal(t, c.path+" "+c.controllers, v.checkRemovable("a", "d") != nil, c.waits)
	}
}

func TestTheFirstReplacementAfterARevivalDoesNotWaitForTheLists(t *testing.T) {
	r := status.ReplicaStatus{Addr: "d:10911"}
	r.State.Config = map[string]string{
		"brokerConfigPath": "/data/parts/broker.conf", "controllerAddr": "a:9878;b:9878;c:9878;d:9878",
	}
	v := view{&status.Status{
		Quorums: []status.QuorumStatus{{Leader: "c:9878", Excluded: []string{"a:9878", "b:9878"}}},
		Groups:  []status.GroupStatus{{Replicas: []status.ReplicaStatus{r}}},
	}}
	check.NoError(t, v.checkRemovable("a", "d"))
}
