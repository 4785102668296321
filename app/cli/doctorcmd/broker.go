package doctorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sort"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/conf"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/format"
)

// examineBroker asks a running broker, and the name servers that it names, for what an operator would look at first.
func examineBroker(ctx context.Context, addr string, d *diagnosis) error {
	statusCtx := ctx // The status has the timeouts of its requests.
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	tool, err := remote.OpenTool(os.Getenv, nil)
	if err != nil {
		return err
	}
	defer tool.Close()
	admin := adminclient.New(tool.Config)
	s, err := admin.ReadBroker(ctx, addr)
	if err != nil && s.Table == nil && remote.Code(err) == 0 {
		return fmt.Errorf("the broker does not answer: %w", err)
	} else if err != nil {
		return err
	}
	config := s.Config
	config["namesrvAddr"] = s.NameServerList() // All checks concern the name servers that are in use.
	d.addBroker(addr, s)
	problems := append(d.addVerdict(status.JudgeBroker(s)), examineQuorum(ctx, tool.Config, s)...)
	nameServers, _ := conf.Addrs(config["namesrvAddr"])
	if len(nameServers) == 0 && config["fetchNamesrvAddrByAddressServer"] == "true" {
		problems = append(problems, "the address server has named no name server: clients cannot find this broker")
	} else if len(nameServers) == 0 {
		problems = append(problems, "namesrvAddr is not set: clients cannot find this broker")
	}
	for _, ns := range nameServers {
		if s.IsDrained(ns) {
			continue
		}
		if p := examineRoute(ctx, tool, ns, addr, config); p != "" {
			problems = append(problems, p)
		}
		problems = append(problems, examineListeners(ctx, tool, ns, config["brokerName"])...)
	}
	d.addOpen(clusterExposures(ctx, admin, config, format.Level(s.FormatLevel.V))...)
	problems = append(problems, examineCluster(statusCtx, tool.Config, advertisedAddr(addr, config), config, d)...)
	sort.Strings(problems)
	return d.verdict(problems)
}

// examineRoute looks whether a name server sends clients to the broker.
func examineRoute(ctx context.Context, tool *remote.Tool, ns, addr string, config map[string]string) string {
	d, err := tool.At(ns).Route(ctx, config["brokerName"])
	if remote.Code(err) != 0 {
		return fmt.Sprintf("name server %s does not know the broker (%v): it registers within 30 s, "+
			"unless the name server cannot be reached from it", ns, err)
	} else if err != nil {
		return fmt.Sprintf("name server %s does not answer: %v", ns, cmp.Or(errors.Unwrap(err), err))
	}
	advertised := advertisedAddr(addr, config)
	var routed []string
	found := false
	for _, b := range d.BrokerDatas {
		for _, a := range b.BrokerAddrs {
			if a == addr {
				return ""
			}
			if a == config["groupAddress"] { // The status examines it.
				found = true
				continue
			}
			if a == advertised {
				if _, err := tool.Conns.Conn(ctx, a); err != nil {
					return fmt.Sprintf("clients are sent to %s, which does not answer (%v): check brokerIP1", a, err)
				}
				return ""
			}
			routed = append(routed, a)
		}
	}
	if found {
		return ""
	}
	sort.Strings(routed)
	return fmt.Sprintf("name server %s sends clients to %s instead of %s: check brokerName and brokerIP1",
		ns, strings.Join(routed, ", "), advertised)
}

// examineListeners returns what keeps the clients of a name server's named listeners from a group.
func examineListeners(ctx context.Context, tool *remote.Tool, ns, brokerName string) (problems []string) {
	_, report, _ := tool.At(ns).Listeners(ctx) // examineRoute reports a name server that does not answer.
	for _, p := range report.Problems {
		if p.Broker == brokerName {
			problems = append(problems, fmt.Sprintf("name server %s: %s", ns, p))
		}
	}
	return problems
}

// advertisedAddr returns the address that routes hold for the broker, of which addr is any name.
func advertisedAddr(addr string, config map[string]string) string {
	port := config["listenPort"]
	if port == "0" {
		_, port, _ = net.SplitHostPort(addr)
	}
	return net.JoinHostPort(config["brokerIP1"], port)
}
