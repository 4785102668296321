package broker

import (
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

func TestATenantGetsOnlyTheSamplesOfItsGroups(t *testing.T) {
	t.Parallel()
	root := startBroker(t, secured(nil)).login("root")
	tenant := root.addUser("tenant", "Topic:T", "Group:G")
	for _, group := range []string{"", "Other", adminext.EveryGroup} {
		root.ok(code.GetSamples, nil, &adminext.SampleQuery{Group: group})
		tenant.refused(code.GetSamples, nil, &adminext.SampleQuery{Group: group}, code.NoPermission, "no permission")
	}
	tenant.ok(code.GetSamples, nil, &adminext.SampleQuery{Group: "G"})
}
