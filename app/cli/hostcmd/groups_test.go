package hostcmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func (f folder) settings(name string) map[string]string {
	return check.Must(valuesOf([]byte(f.read(name + "/" + settingsFile))))
}

func TestInitAddsABrokerGroup(t *testing.T) {
	f := newFolder(t)
	f.init("a b c -address 10.0.0.9 -name mq.example -set fileReservedTime=720 -set console.label=x")
	first := f.read(settingsFile) + f.read(profileFile) + f.read("a/castor.conf") + f.read("a/server.pem")
	out := f.init("d e f -group second -set dataDir=/ssd")
	f.has(out, "ssh d sudo d/install\n", "castor group add second\n", "10.0.0.9:9876")
	check.Equal(t, "hosts to install", strings.Count(out, "scp"), 3)
	check.Equal(t, "the files of the first hosts",
		f.read(settingsFile)+f.read(profileFile)+f.read("a/castor.conf")+f.read("a/server.pem"), first)
	for _, name := range []string{secretFile, adminFile, innerFile, authKeyFile, authorityFile} {
		check.Equal(t, name, f.read("e/"+name), f.read(name))
	}
	f.covers("e", "mq.example")
	broker := check.Must(check.Must(host.ReadFile(filepath.Join(f.dir, "e", settingsFile), "")).Broker())
	check.Equal(t, "group", broker.BrokerName, "second")
	check.Equal(t, "retention", broker.FileReservedTime, 720)
	check.Equal(t, "store", broker.StorePathRootDir, "/ssd/store")
	check.Equal(t, "servers", broker.NamesrvAddr+" "+broker.ControllerAddr, "a:9876;b:9876;c:9876 a:9878;b:9878;c:9878")
	check.Equal(t, "the address of the first group", broker.GroupAddress, "")
	f.has(f.init("d e f"), "up to date")

	f.init("g h i -group third -address 10.0.0.8")
	f.has(f.read("h/keepalived.conf"), "10.0.0.8", "priority 210")
	f.covers("h", "10.0.0.8")
}

func TestEveryRunOfInitReachesAllGroups(t *testing.T) {
	f := newFolder(t)
	f.init("a b c")
	f.init("d e f -group second")
	check.Equal(t, "a setting", strings.Count(f.init("a b c -set maxMessageSize=8m"), "/install\n"), 6)
	check.Equal(t, "its value", f.settings("f")["maxMessageSize"], "8m")
	check.Equal(t, "a renewal", strings.Count(f.init("-renew"), "/install certificate\n"), 6)
	check.Equal(t, "a name", strings.Count(f.init("d e f -name mq.example"), "/install certificate\n"), 6)

	check.Equal(t, "a first host is replaced", strings.Count(f.init("b c x"), "scp"), 1)
	check.Equal(t, "controllers", f.settings("d")["controllerHosts"], "b;c;x")
	out := f.init("e f y")
	f.has(out, "ssh y sudo", "castor host replace")
	check.Equal(t, "a further host is replaced", strings.Count(out, "scp"), 1)
	check.Equal(t, "its group", f.settings("y")["brokerName"]+" "+f.settings("y")["hosts"], "second e;f;y")
	check.Equal(t, "the first hosts", f.settings("b")["hosts"], "b;c;x")
}

func TestAFurtherGroupHasTheSitesOfTheCluster(t *testing.T) {
	f := newFolder(t)
	f.init("a@east b@east c@west -promise first-site")
	f.refuses("d e f -group second", "has no site")
	f.refuses("d@west e@west f@east -group second", "most of them in east")
	f.refuses("d@east e@east f@west -group second -promise both-sites", "-promise is for the whole cluster")
	f.init("d@east e@east f@west -group second")
	check.Equal(t, "promise", promiseOf(f.settings("f")), firstSite)
	f.init("a b c -promise both-sites")
	check.Equal(t, "a later promise", promiseOf(f.settings("f")), bothSites)
	f.init("d e g")
	check.Equal(t, "sites", f.settings("g")["sites"], "d@east;e@east;g@west")
}

func TestInitRefusesAGroupThatWouldNotWork(t *testing.T) {
	f := newFolder(t)
	f.refuses("d e f -group second", "has no cluster of several hosts")
	f.init("a")
	f.refuses("d e f -group second", "has no cluster of several hosts")
	f.init("a b c -address 10.0.0.9")
	f.init("d e f -group second")
	for line, want := range map[string]string{
		"g h i":                                "give -group",
		"a b c d e f":                          "d belongs to second",
		"c g h -group third":                   "c belongs to broker-a",
		"f g h -group third":                   "f belongs to second",
		"a b d -group broker-a":                "d belongs to second",
		"g -group third":                       "three hosts",
		"g h i -group second":                  "has the hosts d, e, f",
		"g h i -group ../x":                    "letters, digits",
		"g h i -group third -address 10.0.0.9": "floating IP of broker-a",
		"g h i -group third -beside x:9876":    "-beside",
		"g h i -group third -set brokerName=x": "-group sets",
		"g@east h@east i@west -group third":    "has no sites",
		"g h groups -group third":              "cannot be the name",
		"g h i -group third -set nonsense=1":   "unknown setting",
		"a b c -set brokerName=second":         "two broker groups",

		"127.0.0.2 127.0.0.3 127.0.0.4 -group third": "loopback",
	} {
		f.refuses(line, want)
	}
	check.Equal(t, "groups", len(check.Must(os.ReadDir(filepath.Join(f.dir, "groups")))), 1)
}

func TestARetiredGroupLeavesTheFolder(t *testing.T) {
	f := newFolder(t)
	f.init("a b c")
	f.init("d e f -group second")
	f.write("e/notes", "The operator's own.")
	remove := func(group string, nameServers ...string) string {
		return strings.Join(check.Must(RemoveGroup(filepath.Join(f.dir, profileFile), nameServers, group)), " ")
	}
	check.Equal(t, "of another cluster", remove("second", "x:9876"), "")
	check.Equal(t, "the first group", remove("broker-a", "a:9876"), "")
	check.Equal(t, "a path", remove("../castor", "a:9876"), "")
	check.Equal(t, "hosts", remove("second", "b:9876"), "d e f")
	check.Equal(t, "again", remove("second", "b:9876"), "")
	left := check.Must(filepath.Glob(filepath.Join(f.dir, "[d-g]*", "*")))
	check.Equal(t, "files", strings.Join(left, " "), filepath.Join(f.dir, "e/notes"))
	check.Equal(t, "hosts to install", strings.Count(f.init("-renew"), "scp"), 3)
}
