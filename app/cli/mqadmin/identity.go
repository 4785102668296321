package mqadmin

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/code"
)

// identityCommands returns the commands that settle a meeting of two histories.
func identityCommands() []command {
	return []command{{
		name: "assignBrokerName", brief: "Gives a broker name to one of two groups that claim it. Castor only.",
		example: "-b broker-a -a 10.0.0.1:10911",
		loss:    loses("Clients no longer find the messages of any other broker group with the name %s.", "b"),
		run:     assignBrokerName,
		options: []option{
			required("b", "brokerName", kindName, "the name"),
			required("a", "address", kindName, "a broker of the group that keeps it, as HOST:PORT"),
		},
	}, {
		name: "dismissConflicts", brief: "Ends the alerts about second histories and twin replicas. Castor only.",
		example: "-a 10.0.0.1:9878",
		loss:    loses("The servers forget where the messages of a second history may lie."),
		run:     dismissConflicts,
		options: []option{
			opt("a", "controllerAddress", kindName, "controllers to ask besides those that the brokers name"),
		},
	}}
}

func assignBrokerName(t *tool) error {
	name := t.opts.text("b")
	addr := t.opts.text("a")
	if len(t.client.NameServers) == 0 {
		return cluster.ErrNoNameServer
	}
	fields := rocketmq.WithFields(nil, routeext.AssignedName, name, routeext.AssignedAddr, addr)
	var failures []error
	for _, server := range t.client.NameServers {
		if err := t.client.Do(t.ctx, server, cluster.Request{Code: code.AssignBrokerName, Header: fields}); err != nil {
			failures = append(failures, fmt.Errorf("name server %s: %w", server, err))
		}
	}
	return t.confirm(inOneLine(errors.Join(failures...)), "%s belongs to the broker group of %s\n",
		oneLine(name), oneLine(addr))
}

func dismissConflicts(t *tool) error {
	dismissed, err := status.DismissConflicts(t.ctx, t.client, status.Options{Controllers: t.controllers()})
	count := 0
	for _, server := range slices.Sorted(maps.Keys(dismissed)) {
		for _, c := range dismissed[server] {
			t.printf("%s had met the %s %s\n", oneLine(server), oneLine(string(c.Kind)), oneLine(c.String()))
			count++
		}
	}
	return t.confirm(inOneLine(err), "conflicts dismissed: %d\n", count)
}

// inOneLine keeps the failure of each server, because only the first line of an error is shown.
func inOneLine(err error) error {
	if err == nil || !strings.Contains(err.Error(), "\n") {
		return err
	}
	return errors.New(strings.ReplaceAll(err.Error(), "\n", "; "))
}
