package mqadmin

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
)

func containerCommands() []command {
	container := required("c", "brokerContainerAddr", kindName, "the container's address")
	return []command{{
		name: "addBroker", brief: "Starts a broker in a container.", run: addBroker,
		example: "-c 127.0.0.1:10811 -b /etc/castor/broker-b.conf",
		options: []option{container, required("b", "brokerConfigPath", kindText, "a file on the container's host")},
	}, {
		name: "removeBroker", brief: "Stops a broker in a container, and keeps its store.", run: removeBroker,
		example: "-c 127.0.0.1:10811 -b DefaultCluster:broker-b:0",
		options: []option{container, required("b", "brokerIdentity", kindText, "clusterName:brokerName:brokerId")},
	}}
}

func addBroker(t *tool) error {
	addr := t.opts.text("c")
	return t.confirm(t.client.AddBroker(t.ctx, addr, t.opts.text("b")), "add broker to %s success\n", addr)
}

func removeBroker(t *tool) error {
	addr := t.opts.text("c")
	parts := strings.Split(t.opts.text("b"), ":")
	id, err := strconv.ParseInt(parts[len(parts)-1], 10, 64)
	if err != nil || len(parts) != 3 {
		return fmt.Errorf("option -b: %q is not clusterName:brokerName:brokerId", t.opts.text("b"))
	}
	err = t.client.RemoveBroker(t.ctx, addr, adminclient.Broker{Cluster: parts[0], Name: parts[1], ID: id})
	return t.confirm(err, "remove broker from %s success\n", addr)
}
