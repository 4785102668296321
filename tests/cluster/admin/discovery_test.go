package admin

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

// addressServer serves a list at /rocketmq/nsaddr, and returns its host:port.
func addressServer(t *testing.T, list string) string {
	mux := http.NewServeMux()
	mux.HandleFunc("/rocketmq/nsaddr", func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprintln(w, list) })
	web := httptest.NewServer(mux)
	t.Cleanup(web.Close)
	return web.Listener.Addr().String()
}

func TestToolsAskAnAddressServer(t *testing.T) {
	c := start(t)
	domain := "-Drocketmq.namesrv.domain=" + addressServer(t, c.names)
	const absent = " -Drocketmq.namesrv.domain.subgroup=absent"
	for _, row := range []struct{ options, names, want string }{
		{domain, "", "0 [" + c.names + "] "},
		{domain + absent, "", "/rocketmq/absent: the address server's answer has the status 404"},
		{domain + absent, c.names, "0 [" + c.names + "] mqadmin topicList: ignoring -Drocketmq.namesrv.domain"},
		{"", "", "no name server is known"},
	} {
		var stdout, stderr strings.Builder
		variables := map[string]string{"JAVA_OPT": row.options, "NAMESRV_ADDR": row.names}
		env := cli.Env{Getenv: func(name string) string { return variables[name] }, Stdout: &stdout, Stderr: &stderr}
		exit := mqadmin.MainIn(t.Context(), env, []string{"topicList"})
		var found []string
		if client, closeAll, err := env.Connect(""); err == nil {
			found = client.NameServers
			closeAll()
		}
		got := fmt.Sprint(exit, " ", found, " ", &stderr)
		check.Equal(t, got+" has "+row.want, strings.Contains(got, row.want), true)
		check.Equal(t, "a warning in "+got, strings.Contains(got, "ignoring"), row.names != "")
	}
}

func TestStatusComparesTheNameServersThatBrokersHaveDiscovered(t *testing.T) {
	servers := testcluster.Start(t, testcluster.Options{})
	// This name server refuses every broker without the secret.
	closed := testcluster.Start(t, testcluster.Options{SecretFile: testcluster.SecretFile(t)})
	servers.AddBroker(testcluster.Keys{
		"namesrvAddr": "", "fetchNamesrvAddrByAddressServer": "true",
		"rmqAddressServerDomain": addressServer(t, servers.Names+";"+closed.Names),
	})
	toolOf(t, servers).awaitFailure("status", closed.Names+" does not know the broker group broker-a")
}
