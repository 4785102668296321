package hostcmd

import (
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
)

// beside starts a cluster, and returns a folder and the arguments that join it.
func beside(t *testing.T, keys testcluster.Keys, vars map[string]string) (folder, string) {
	c := testcluster.Start(t, testcluster.Options{})
	c.AddBroker(testcluster.Merge(keys, testcluster.Keys{"brokerName": "old"}))
	c.AwaitRoute("old")
	f := newFolder(t)
	vars["ROCKETMQ_HOME"] = t.TempDir()
	vars["NAMESRV_ADDR"] = c.Names
	f.getenv = func(name string) string { return vars[name] }
	return f, "a b c -beside " + c.Names
}

// toolsAccept checks that the profile gives valid settings.
func (f folder) toolsAccept() {
	path := map[string]string{cli.ProfileVariable: filepath.Join(f.dir, profileFile)}
	vars, _, err := cli.Profile(func(name string) string { return path[name] }, nil)
	check.NoError(f, err)
	check.Must(cluster.OpenTool(func(name string) string { return vars[name] }, nil)).Close()
}

func TestInitBesideAnOpenCluster(t *testing.T) {
	f, line := beside(t, testcluster.Keys{"messageDelayLevel": "7s 8s"}, map[string]string{})
	f.refuses("a -beside ;", "want HOST:PORT")
	f.refuses(line+" -set brokerName=old", `know "old" already`)
	f.refuses(line+" -set broker.brokerClusterName=DefaultCluster", `know "DefaultCluster" already`)
	f.refuses(line+" -set autoCreateTopicEnable=true", "before a topic is moved")
	f.refuses(line+" -address 10.0.0.9", "cannot route to -address")
	f.has(f.init(line), "move TOPIC -to castor-a", "No user is checked", "plain text")
	f.has(f.read("b/castor.conf"), "7s 8s", "authenticationEnabled=false", "autoCreateTopicEnable=false",
		"tls.server.mode=permissive", "brokerClusterName=Castor", "clusterAuthMode=inbound")
	f.toolsAccept()
	f.has(f.init(line), "up to date")
	f.has(f.init("a b c"), "up to date")
	f.has(f.init("a b c -set namesrvAddr= -set clusterAuthMode=enforcing -set tls.enable=true"), "For applications")
	f.has(f.read(profileFile), "clusterAuthMode=enforcing", "trustCertPath=ca.pem", "b:9876")
	f.toolsAccept()
	f.refuses(line, "has a cluster of its own")
}

func TestInitBesideAProtectedCluster(t *testing.T) {
	vars := map[string]string{"ROCKETMQ_ACCESS_KEY": "root", "ROCKETMQ_SECRET_KEY": `pa"ss word`}
	f, line := beside(t, testcluster.Keys{
		"authenticationEnabled": "true", "initAuthenticationUser": `{"username":"root","password":"pa\"ss word"}`,
	}, vars)
	f.has(f.init(line), "Your super user is Castor's too")
	f.has(f.read(adminFile)+f.read(innerFile), `"pa\"ss word"`, "castor-inner")
	f.has(f.read(settingsFile), "authenticationEnabled=true", "authorizationEnabled=false")

	client, closeAll, err := cli.Env{Getenv: f.getenv}.Connect("")
	check.NoError(t, err)
	defer closeAll()
	master := check.Must(client.Masters(t.Context()))["old"]
	check.NoError(t, client.CreateUser(t.Context(), master, body.UserInfo{Username: "app", Password: `pa"ss word`}))
	vars["ROCKETMQ_ACCESS_KEY"] = "app"
	f.dir += "2"
	f.refuses(line, "to a super user")
}

func TestANeighborsTLSIsKept(t *testing.T) {
	n := &neighbor{refusesPlainText: true, wantsCertificate: true}
	_, err := n.settings(initOptions{})
	check.Equal(t, "refused without an authority", err != nil, true)
	settings := check.Must(n.settings(initOptions{authority: "company.pem"}))
	check.Equal(t, "the mode, which stays enforcing", settings["tls.server.mode"], "")
	check.Equal(t, "client certificates", settings["tls.server.need.client.auth"], "require")
}
