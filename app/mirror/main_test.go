package mirror

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/telemetry"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func writeFile(t *testing.T, data []byte) string {
	path := filepath.Join(t.TempDir(), "file")
	check.NoError(t, os.WriteFile(path, data, 0o600))
	return path
}

// startProtectedSite gives a user the rules that the manual lists.
func startProtectedSite(t *testing.T, password string, extra keys, topicActions ...string) *site {
	extra["authenticationEnabled"], extra["authorizationEnabled"] = "true", "true"
	extra["initAuthenticationUser"] = `{"username":"root","password":"root-secret"}`
	s := startSite(t, extra, "broker-a")
	addr := s.master("broker-a")
	check.NoError(t, s.admin.CreateUser(t.Context(), addr, body.UserInfo{Username: "mirror", Password: password}))
	groupActions := []string{"Create", "Get", "Sub"}
	for resource, actions := range map[string][]string{
		"Topic:T": topicActions, "Topic:" + builtinTopic: {"Sub"}, "Cluster:DefaultCluster": {"Get"},
		"Group:" + identityGroup: groupActions, "Group:" + groupPrefix + "*": groupActions,
		"Topic:" + rocketmq.ScheduleTopic: {"Get", "Sub"}, "Group:G*": {"Get"},
	} {
		acl := body.AclInfo{Subject: "User:mirror", Policies: []body.PolicyInfo{{
			Entries: []body.PolicyEntryInfo{{Resource: resource, Actions: actions, Decision: "Allow"}},
		}}}
		check.NoError(t, s.admin.CreateACL(t.Context(), addr, acl))
	}
	return s
}

func TestEachSideHasItsOwnCredentialsAndTLS(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(nil) // Only its certificate for 127.0.0.1 is needed.
	server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	check.NoError(t, err)
	cert := writeFile(t, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	a := startProtectedSite(t, "secret-a", keys{"tls.server.mode": "disabled"}, "Get", "Sub")
	b := startProtectedSite(t, "secret-b", keys{
		"tls.test.mode.enable": "false", "tls.server.certPath": cert,
		"tls.server.keyPath": writeFile(t, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
	}, "Get", "Sub", "Pub", "Create")
	a.putTopic(shape{"broker-a": 2}, nil)
	a.fill(3)
	contains(t, a.command(b), "how to give credentials")

	variables := keys{
		"ROCKETMQ_ACCESS_KEY": "mirror", "ROCKETMQ_SECRET_KEY": "secret-a", "MIRROR_TO_ROCKETMQ_SECRET_KEY": "secret-b",
		"TLS_CONFIG_FILE": writeFile(t,
			[]byte("tls.enable=true\ntls.client.authServer=true\ntls.client.trustCertPath="+cert)),
	}
	var out strings.Builder // Only status writes to it.
	run := func(ctx context.Context, args ...string) error {
		args = append(args, "-from", a.addr, "-to", b.addr, "-topics", "T")
		return Main(ctx, args, environment(variables), &out, t.Output())
	}
	contains(t, fmt.Sprint(run(t.Context(), "status")), "source: cannot get an answer from the name server")
	variables["MIRROR_FROM_TLS_CONFIG_FILE"] = ""
	background(t, func(ctx context.Context) error { return run(ctx) })
	equal(t, a.contents(6), b.contents(6))
	check.NoError(t, run(t.Context(), "status", "-wait", "1m"))
	a.pop("G", 1, time.Hour, false)
	a.send(queue0, "delayed", keys{"DELAY": "18"})
	eventually(t, "the offset", func() bool {
		return expectOffset(t.Context(), a.queue("T", "broker-a", 0), "G", 1) == nil
	})
	contains(t, fmt.Sprint(run(t.Context(), "status", "-wait", "1ms")), "unfinished")
	contains(t, strings.Join(strings.Fields(out.String()), " ")+".", "COUNT pops G broker-a 1 delayed T broker-a 1.")
}

func TestAlertsAndDashboardUseExistingMetrics(t *testing.T) {
	for _, path := range []string{"prometheus/alerts.yml", "grafana/mirror.json"} {
		text, err := os.ReadFile("../../conf/" + path)
		check.NoError(t, err)
		contains(t, string(text), metricPrefix)
		for _, name := range regexp.MustCompile(metricPrefix+`\w+`).FindAllString(string(text), -1) {
			if !slices.ContainsFunc(Families(), func(f telemetry.Family) bool { return f.Name == name }) {
				t.Errorf("%s: no metric %s", path, name)
			}
		}
	}
}
