package mqadmin

import (
	"errors"

	"github.com/castor-mq/castor/app/admin/adminclient"
)

func siteCommands() []command {
	return []command{{
		name: "reviveSite", brief: "Revives the site that has lost the quorum, and fences the other. Castor only.",
		example: "-a 127.0.0.1:9878 -z east",
		loss:    loses("The other site is fenced. Messages that did not reach the zone %s are lost.", "z"),
		run:     revive,
		options: []option{
			required("a", "controllerAddress", kindName, "one surviving controller"),
			required("z", "zone", kindName, "brokerZone of the surviving replicas"),
			opt("l", "acceptLoss", kindFlag, "continue even if acknowledged messages may be lost"),
		},
	}, {
		name: "reviveQuorum", brief: "Makes a quorum of one from a controller that has lost its quorum. Castor only.",
		example: "-a 127.0.0.1:9878",
		loss: loses("The other controllers are fenced. Elections and SyncStateSet changes that did not "+
			"reach %s are lost.", "a"),
		run:     revive,
		options: []option{required("a", "controllerAddress", kindName, "one surviving controller or DLedger member")},
	}}
}

// revive runs both commands. Only reviveSite has a zone.
func revive(t *tool) error {
	addrs := t.controllers()
	if len(addrs) != 1 {
		return errors.New("option -a must name exactly one controller")
	}
	groups, err := t.client.Revive(t.ctx, addrs[0], adminclient.Revival{
		Zone: t.opts.text("z"), AllZones: !t.opts.has("z"), AcceptLoss: t.opts.has("l"),
	})
	for _, line := range groups {
		t.printf("%s\n", oneLine(line))
	}
	return t.confirm(err, "%s is now a quorum of one and fences the other controllers\n", addrs[0])
}
