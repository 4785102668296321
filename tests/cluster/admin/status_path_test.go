package admin

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcert"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/proxy"
)

func toolOf(t *testing.T, servers *testcluster.Cluster) *cluster {
	return &cluster{t: t, names: servers.Names, words: strings.NewReplacer(), ran: map[string]bool{}}
}

// awaitFailure repeats a command until it fails, and says a text exactly once. It returns all that it printed.
func (c *cluster) awaitFailure(line, text string) (printed string) {
	c.t.Helper()
	check.Until(c.t, fmt.Sprintf("%s fails and says %q once", line, text), func() (any, bool) {
		exit, out, errs := c.run(line)
		printed = out + errs
		return fmt.Sprintf("exit %d\n%s", exit, printed), exit == 1 && strings.Count(errs, text) == 1
	})
	return printed
}

func useTLSFile(t *testing.T, lines ...string) {
	path := filepath.Join(t.TempDir(), "tls.properties")
	check.NoError(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600))
	t.Setenv("TLS_CONFIG_FILE", path)
}

func TestStatusComparesNameServersAndVisitsTheGroupAddress(t *testing.T) {
	servers, empty := testcluster.Start(t, testcluster.Options{Brokers: 1}), testcluster.Start(t, testcluster.Options{})
	c, first := toolOf(t, servers), servers.Brokers[0].Addr
	c.must("updateBrokerConfig -b "+first+" -k groupAddress -v "+first, "success")
	c.awaitStatus("", 0, `(?s)address for clients: `+first+`\n.*all is well`)

	nobody := "127.0.0.1:" + check.Must(freeport.Find("127.0.0.1", 1))[0]
	c.must("updateBrokerConfig -b "+first+" -k groupAddress -v "+nobody, "success")
	servers.AddBroker(testcluster.Keys{"brokerName": "second", "groupAddress": first})
	c.names += ";" + empty.Names
	printed := c.awaitFailure("status", "the address "+first+" of second leads to the broker group broker-a")
	for _, want := range []string{
		"nothing answers at the address " + nobody, empty.Names + " does not know the broker group broker-a",
	} {
		check.Equal(t, want+" in "+printed, strings.Contains(printed, want), true)
	}
}

func TestStatusSeesTheCertificatesOfClients(t *testing.T) {
	secret, soon := testcluster.SecretFile(t), time.Now().AddDate(0, 0, 29).Truncate(time.Second)
	expiring, good := testcert.Keys(t, soon), testcert.Keys(t, soon.AddDate(1, 0, 0))
	servers := testcluster.Start(t, testcluster.Options{SecretFile: secret, NamesKeys: good})
	servers.AddBroker(testcluster.Keys{"brokerName": "generated"})
	port := check.Must(freeport.Find("127.0.0.1", 1))[0]
	b := servers.AddBroker(testcluster.Merge(expiring, testcluster.Keys{
		"metricsExporterType": "PROM", "metricsPromExporterHost": "127.0.0.1", "metricsPromExporterPort": port,
	}))
	t.Setenv("CASTOR_CLUSTER_SECRET_FILE", secret)
	c := toolOf(t, servers)
	c.awaitStatus("", 0, `(?s)2 checked.*CastorCertificateExpiring: The certificate that `+b.Addr+
		` shows to clients ends on `+soon.UTC().Format(time.DateOnly)+`.\n +Run .*\nneeds attention: 1 alert`)
	check.Equal(t, "warnings", servers.Logged.FilterMessageSnippet("certificate expires soon").Len(), 1)
	var end float64
	metric := regexp.MustCompile(`\nrocketmq_go_certificate_expiry_timestamp_seconds\S* (\S+)`)
	check.Must(fmt.Sscan(metric.FindStringSubmatch(servers.Get("127.0.0.1:"+port, "/metrics"))[1], &end))
	check.Equal(t, "the metric", int64(end), soon.Unix())

	useTLSFile(t, "tls.client.trustCertPath="+good["tls.server.certPath"])
	c.awaitFailure("status", "is not valid: x509: certificate signed by unknown authority")

	ended := testcert.Keys(t, soon.AddDate(-1, 0, 0))
	cfg, _, err := conf.Load[conf.Proxy]("", testcluster.Merge(ended, testcluster.Keys{
		"namesrvAddr": servers.Names, "clusterSecretFile": secret, "proxyName": "edge", "bindAddress": "127.0.0.1",
		"grpcServerPort": "0", "remotingListenPort": "-1",
	}), func(string) (string, bool) { return "", false })
	check.NoError(t, err)
	p := check.Must(proxy.New(cfg, proxy.Options{}))
	testcluster.Run(t, p.Run)
	c.awaitStatus("", 1, fmt.Sprintf(`(?s)edge:%d +up .*that %s shows to clients is not valid: it ended on`,
		p.Addr().Port, p.Addr()))
}

func TestRefusedToolNamesTheCauseOnce(t *testing.T) {
	cert, other := testcert.Keys(t, time.Now().AddDate(1, 0, 0)), testcert.Keys(t, time.Now().AddDate(1, 0, 0))
	enforcing := testcluster.Merge(cert, testcluster.Keys{"tls.server.mode": "enforcing"})
	mutual := testcluster.Merge(enforcing, testcluster.Keys{"tls.server.need.client.auth": "require"})
	for want, c := range map[string]struct {
		server testcluster.Options
		tool   string
	}{
		"requires TLS": {testcluster.Options{NamesKeys: enforcing}, "tls.enable=false"},
		"does not accept TLS": {
			testcluster.Options{NamesKeys: testcluster.Keys{"tls.server.mode": "disabled"}}, "tls.enable=true",
		},
		"requires a TLS client certificate": {testcluster.Options{NamesKeys: mutual}, "tls.enable=true"},
		"expired or not trusted": {
			testcluster.Options{NamesKeys: cert},
			"tls.enable=true\ntls.client.trustCertPath=" + other["tls.server.certPath"],
		},
		"does not share the cluster secret": {testcluster.Options{}, "clusterSecretFile=" + testcluster.SecretFile(t)},
		"ROCKETMQ_ACCESS_KEY": {testcluster.Options{
			Controllers: 1, Brokers: 2, SecretFile: testcluster.SecretFile(t),
			Keys: testcluster.Keys{"authenticationEnabled": "true"},
		}, "tls.enable=false"},
	} {
		t.Run(want, func(t *testing.T) {
			tool := toolOf(t, testcluster.Start(t, c.server))
			useTLSFile(t, c.tool)
			for _, line := range []string{
				"status", "getBrokerConfig -c DefaultCluster", "updateTopic -c DefaultCluster -t T",
			} {
				printed := tool.awaitFailure(line, want)
				if strings.Count(printed, "CASTOR_PROFILE") != 1 || strings.Contains(printed, "ProcessDown") {
					t.Errorf("%s printed\n%s", line, printed)
				}
			}
		})
	}
}
