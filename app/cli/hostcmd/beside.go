package hostcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

// inbound is the clusterAuthMode of servers that call Apache's.
const inbound = "inbound"

// neighbor is the running cluster whose name servers a new one is to use.
type neighbor struct {
	nameServers []string
	brokers     []adminclient.Broker
	topics      []string
	config      map[string]string // That of its first master.
	user        auth.Credentials  // A super user, if it checks users.

	refusesPlainText, wantsCertificate bool
}

func readNeighbor(ctx context.Context, env cli.Env, nameServers string) (*neighbor, error) {
	client, closeAll, err := env.Connect(nameServers)
	if err != nil {
		return nil, err
	}
	defer closeAll()
	n := &neighbor{nameServers: client.NameServers}
	if err := client.ForEachNameServer(func(addr string) error { return client.Answers(ctx, addr) }); err != nil {
		return nil, err
	}
	n.brokers, err = client.Brokers(ctx, "")
	if err != nil {
		return nil, err
	}
	n.topics, err = client.Topics(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(n.brokers, func(b adminclient.Broker) bool { return b.ID == 0 })
	if i < 0 {
		return nil, errors.New("the name servers know no master")
	}
	master := n.brokers[i]
	state, err := client.SkimBroker(ctx, master.Addr)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", master.Name, err)
	}
	if list := state.NameServerList(); len(cluster.SplitAddrs(list)) > len(n.nameServers) {
		return nil, fmt.Errorf("%s uses the name servers %q; give all of them", master.Name, list)
	}
	n.config = state.Config
	if auth.Protection(n.config).Has("authentication") != "" {
		n.user = client.Credentials
		if err := checkSuperUser(ctx, env, client, master, state.Config["aclEnable"] == "true"); err != nil {
			return nil, fmt.Errorf("set ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY to a super user: %w", err)
		}
	}
	return n, n.readTLS(ctx, env, client, master.Addr)
}

// checkSuperUser keeps an application's user from becoming the super user of the new cluster.
func checkSuperUser(
	ctx context.Context, env cli.Env, client *adminclient.Client, b adminclient.Broker, hasAccounts bool,
) error {
	name := client.Credentials.AccessKey
	if name == "" {
		return errors.New("they are empty")
	}
	var isSuper bool
	if hasAccounts {
		accounts, err := client.Accounts(ctx, b.Addr)
		if adminclient.Code(err) == code.RequestCodeNotSupported {
			env.Remarkf("warning: %s lists no accounts, so make sure that %q is no application's", b.Name, name)
			return nil
		} else if err != nil {
			return err
		}
		isSuper = slices.Contains(accounts.Admins, name)
	} else {
		user, err := client.User(ctx, b.Addr, name)
		if err != nil {
			return err
		}
		isSuper = user != nil && user.UserType == "Super"
	}
	if !isSuper {
		return fmt.Errorf("%q is none", name)
	}
	return nil
}

// readTLS tries a master's port, because Apache's broker does not tell its TLS settings.
func (n *neighbor) readTLS(ctx context.Context, env cli.Env, client *adminclient.Client, addr string) error {
	plain, err := cluster.Connect(conf.TLS{})
	if err != nil {
		return err
	}
	defer plain.Close()
	plain.UseNetwork(env.Net)
	_, err = adminclient.New(plain.Config).BrokerConfig(ctx, addr)
	n.refusesPlainText = err != nil && cluster.Code(err) == 0
	if !n.refusesPlainText {
		return nil
	}
	shown, err := cluster.HandshakeOver(ctx, client.Transport, addr)
	n.wantsCertificate = shown.AsksForCertificate
	return err
}

// settings returns those with which the new cluster serves the neighbor's clients, and attracts none.
// Those of -set win.
func (n *neighbor) settings(o initOptions) (map[string]string, error) {
	protection := auth.Protection(n.config)
	all := map[string]string{
		"namesrvAddr": strings.Join(n.nameServers, ";"), "brokerClusterName": "Castor", "brokerName": "castor-a",
		"autoCreateTopicEnable": "false", "traceTopicEnable": "false", "clusterAuthMode": inbound,
		"authenticationEnabled": strconv.FormatBool(protection.Has("authentication") != ""),
		"authorizationEnabled":  strconv.FormatBool(protection.Has("authorization") != ""),
		"tls.enable":            strconv.FormatBool(n.refusesPlainText),
	}
	if !n.refusesPlainText {
		all["tls.server.mode"] = "permissive"
	} else if o.authority != "" {
		all["tls.client.trustCertPath"] = authorityFile
	}
	if n.wantsCertificate {
		maps.Copy(all, map[string]string{
			"tls.server.need.client.auth": "require", "tls.server.trustCertPath": authorityFile,
			"tls.client.certPath": certFile, "tls.client.keyPath": keyFile,
		})
	}
	defaults, _, err := conf.Load[conf.Broker]("", nil, nil)
	if err != nil {
		return nil, err
	}
	copied := append([]string{"authenticationWhitelist", "authorizationWhitelist"}, rocketmq.VisibleSettings...)
	for key, usual := range conf.Values(defaults, copied) {
		if value := n.config[key]; value != "" && value != usual {
			all[key] = value
		}
	}
	for key, value := range o.settings {
		if plain := strings.TrimPrefix(key, "broker."); all[plain] != "" {
			key = plain
		}
		all[key] = value
	}
	return all, n.check(all, o)
}

func (n *neighbor) check(settings map[string]string, o initOptions) error {
	taken := slices.Concat(adminclient.Clusters(n.brokers), adminclient.Names(n.brokers), n.topics)
	for _, key := range []string{"brokerClusterName", "brokerName"} { // A broker has a topic of each name.
		if slices.Contains(taken, settings[key]) {
			return fmt.Errorf("the name servers know %q already; give another name with -set %s=NAME",
				settings[key], key)
		}
	}
	for _, key := range []string{"autoCreateTopicEnable", "traceTopicEnable"} {
		if !strings.EqualFold(settings[key], "false") {
			return fmt.Errorf("%s would bring messages before a topic is moved", key)
		}
	}
	if n.wantsCertificate && o.authority == "" {
		return errors.New("the cluster asks clients for certificates; give -cert, -key and -ca of its authority")
	}
	return nil
}

// joinNeighbor completes the options of a new folder. A later run keeps what the first has written.
func (o *initOptions) joinNeighbor(ctx context.Context, env cli.Env) error {
	found, err := readFiles(o.dir, settingsFile)
	if err != nil {
		return err
	}
	if found[settingsFile] != nil {
		before, err := valuesOf(found[settingsFile])
		if err == nil && before["clusterAuthMode"] != inbound {
			err = fmt.Errorf("%s has a cluster of its own; give another -dir", o.dir)
		}
		o.settings["namesrvAddr"] = strings.Join(cluster.SplitAddrs(o.beside), ";")
		return err
	}
	n, err := readNeighbor(ctx, env, o.beside)
	if err != nil {
		return err
	}
	o.admin = n.user
	o.settings, err = n.settings(*o)
	return err
}

// besideProfile returns the keys with which the tools reach the servers as those reach each other.
func (c *clusterFiles) besideProfile() map[string]string {
	keys := map[string]string{"tls.client.authServer": "", "tls.client.trustCertPath": ""}
	for _, key := range []string{"namesrvAddr", "brokerClusterName", "clusterAuthMode", "tls.enable"} {
		if c.settings[key] != "" {
			keys[key] = c.settings[key]
		}
	}
	if keys["tls.enable"] == "true" {
		keys["tls.client.trustCertPath"] = c.settings["tls.client.trustCertPath"]
	}
	if c.settings["tls.client.certPath"] == certFile {
		keys["tls.client.certPath"] = filepath.Join(c.options.hosts[0], certFile)
		keys["tls.client.keyPath"] = filepath.Join(c.options.hosts[0], keyFile)
	}
	return keys
}

// besideInstructions says how to go on, and what the servers leave open for the sake of the neighbor's clients.
func besideInstructions(settings map[string]string, hasOwnAuthority bool) string {
	open := []string{
		"Apache's name servers let anyone register a broker or change a route.",
		"The tools also trust servers that lack the cluster secret.",
		"If the master's host is lost, clients need up to 30 s to learn the new master from Apache's name servers.",
	}
	if auth.Protection(settings).Has("authentication") == "" {
		open = append(open, "No user is checked: anyone who reaches a broker can send, read and delete everything.")
	} else {
		open = append(open, "Your super user is Castor's too, and "+adminFile+" and the profile hold its password.")
	}
	if settings["tls.server.mode"] != "enforcing" {
		open = append(open,
			"Clients may use plain text, so the network can read their messages and repeat their requests.")
	}
	if hasOwnAuthority {
		open = append(open, "Clients that check certificates will refuse Castor's. For them, give -cert, -key and -ca.")
	}
	return fmt.Sprintf(`
Applications need no change. To give Castor the sends of an existing topic, run:
  %v

What this leaves open:
  %s
`, cmdline.Build("castor topic move TOPIC -to %s", settings["brokerName"]), strings.Join(open, "\n  "))
}
