package host

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/confmark"
	"github.com/castor-mq/castor/internal/testkit/check"
)

const three = "host=mq-b\nhosts=mq-b;mq-a;mq-c\n"

func parse(t *testing.T, text string) *File {
	t.Helper()
	f, err := Parse("castor.conf", "/etc/castor", []byte(text), t.TempDir())
	check.NoError(t, err)
	return f
}

func TestEachPartGetsItsKeys(t *testing.T) {
	f := parse(t, three+`floatingIP=10.0.0.9
		broker.maxMessageSize=2000
		maxMessageSize=1000
		broker.listenPort=10921
		tls.server.certPath=server.pem
		innerClientAuthenticationCredentials=file:inner.json
		brokerClusterName=shop
		console.label=live`)
	for _, c := range [][3]string{
		{Broker, "maxMessageSize", "2000"}, {Proxy, "maxMessageSize", "1000"}, {Namesrv, "maxMessageSize", ""},
		{Namesrv, "listenPort", ""}, {Broker, "groupAddress", "10.0.0.9:10921"}, {Broker, "flushDiskType", ""},
		{Broker, "groupAddressFloats", "true"},
		{Namesrv, "tls.server.certPath", "/etc/castor/server.pem"}, {Namesrv, "bindAddress", "0.0.0.0"},
		{Proxy, "innerClientAuthenticationCredentials", "file:/etc/castor/inner.json"},
		{Broker, "namesrvAddr", "mq-a:9876;mq-b:9876;mq-c:9876"},
		{Proxy, "namesrvAddr", "mq-b:9876;mq-a:9876;mq-c:9876"},
		{Controller, "controllerDLegerPeers", "mq_a-mq-a:9878;mq_b-mq-b:9878;mq_c-mq-c:9878"},
		{Proxy, "rocketMQClusterName", "shop"}, {Console, "label", "live"},
	} {
		check.Equal(t, c[0]+" "+c[1], f.keys(c[0], f.Hosts)[c[1]], c[2])
	}
}

func TestWithoutKeysItIsADurableServerOnLoopback(t *testing.T) {
	f := parse(t, "")
	check.Equal(t, "parts", strings.Join(f.parts(), " "), "namesrv broker proxy console")
	check.Equal(t, "metrics", f.MetricsHost, "127.0.0.1")
	for _, part := range []string{Namesrv, Broker, Proxy} {
		check.Equal(t, part, f.keys(part, f.Hosts)["bindAddress"], "127.0.0.1")
	}
}

func TestBadFileNamesItsLine(t *testing.T) {
	for text, want := range map[string]string{
		"\nfileReservedTim=1":                   `:2: "fileReservedTim": unknown setting (did you mean`,
		"\n\nflushDiskType=SOON":                `:3: "flushDiskType": want`,
		"listenPort=1":                          "write namesrv.listenPort or broker.listenPort",
		"namesrv.flushDiskType=SYNC_FLUSH":      "the namesrv has no such setting",
		"broker.listenPort=0":                   "cannot be 0",
		"healthPort=1":                          "set only that",
		"broker.metricsPromExporterPort=1":      "set only that",
		"console.port=1":                        "console.listen",
		"console.listen=8082":                   `:1: "console.listen": want host:port`,
		"controllerPort=65536":                  "want a port",
		"dataDir=a\ndataDir=b":                  "also in line 1",
		`dataDir="/data"`:                       "want a plain path",
		"dataDir=/data # the large disk":        "want a plain path",
		"dataDir=$HOME/mq":                      "want a plain path",
		"hosts=a;b;c":                           "must say which",
		"host=d\nhosts=a;b;c":                   "lacks this host",
		"host=a\nhosts=a;b":                     "two hosts cannot",
		"host=a\nhosts=a;b;c;d;e;f;g;h":         "from 1 to 7",
		"host=a\nhosts=a;b-c;B.c":               "differ only in",
		"host=a\nhosts=a;b;127.0.0.1":           "loopback",
		"host=a:9876":                           "without a port",
		"host=0.0.0.0":                          "of one host",
		"floatingIP=10.0.0.9":                   "three hosts",
		three + "floatingIP=10.0.0.9/24":        "without a port or a mask",
		three + "minInSyncZones=2":              "for the broker",
		"host=a\nhosts=a;b;::9\nfloatingIP=::9": "must not be one of them",
	} {
		if _, err := Parse("f", "/", []byte(text), "/data"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestKeyOfApacheAloneGetsAWarning(t *testing.T) {
	check.Equal(t, "warnings", len(parse(t, "sendMessageThreadPoolNums=7").Warnings), 1)
}

func FuzzParse(f *testing.F) {
	f.Add(three + "floatingIP=::9\nbroker.listenPort=1\nconsole.listen=off")
	f.Fuzz(func(t *testing.T, text string) {
		if file, err := Parse("f", "/", []byte(text), "/data"); err == nil {
			check.NoError(t, CheckHosts(file.Hosts))
			check.Equal(t, "absolute", filepath.IsAbs(file.DataDir), true)
		}
	})
}

func TestChangeAtRunTimeLastsUntilTheFileChangesItsKey(t *testing.T) {
	dir := t.TempDir()
	check.NoError(t, os.Mkdir(filepath.Join(dir, partsFolder), 0o700))
	start := func(text string) keys {
		f := parse(t, "dataDir="+dir+"\n"+text)
		check.Must(f.writeConfig(Broker, f.Hosts))
		return check.Must(readKeys(f.configPath(Broker)))
	}
	path := filepath.Join(dir, partsFolder, "broker.conf")
	start("fileReservedTime=1\ndeleteWhen=01\nmaxMessageSize=1000")
	changes := keys{"fileReservedTime": "2", "deleteWhen": "02", "brokerPermission": "4"}
	check.NoError(t, conf.EditFile(vfs.OS{}, path, changes))
	for range 2 {
		got := start("fileReservedTime=1\ndeleteWhen=03")
		for key, want := range (keys{
			"fileReservedTime": "2", "brokerPermission": "4", "deleteWhen": "03", "maxMessageSize": "",
		}) {
			check.Equal(t, key, got[key], want)
		}
	}
	check.Equal(t, "mode", check.Must(os.Stat(path)).Mode().Perm(), 0o600)
}

func TestMarkOfTheBrokerLastsUntilTheFileChangesItsKey(t *testing.T) {
	dir := t.TempDir()
	check.NoError(t, os.Mkdir(filepath.Join(dir, partsFolder), 0o700))
	path := filepath.Join(dir, partsFolder, "broker.conf")
	start := func(text string) []byte {
		f := parse(t, "dataDir="+dir+"\n"+text)
		check.Must(f.writeConfig(Broker, f.Hosts))
		return check.Must(os.ReadFile(path))
	}
	changes := keys{"fileReservedTime": "2", "deleteWhen": "02"}
	written := check.Must(conf.EditProperties(start("fileReservedTime=1"), changes))
	check.NoError(t, WritePrivate(path, confmark.Mend(written, changes, 7)))
	for range 2 {
		_, marks := confmark.Cut(start("fileReservedTime=1\ndeleteWhen=02"))
		check.Equal(t, "only the mark of the other key", len(marks) == 1 && marks["fileReservedTime"].Fits("2"), true)
	}
}

func TestHostsOfTheQuorum(t *testing.T) {
	f := parse(t, three)
	view := func(leader, peers string) (v cluster.Controller) {
		v.ControllerLeaderAddress, v.Peers = leader, peers
		return v
	}
	const peers = "mq_d:mq-d:9878;mq_b:mq-b:9878;"
	if diff := cmp.Diff([]string{"mq-b", "mq-d"}, f.hostsOf(view("mq-d:9878", peers))); diff != "" {
		t.Error(diff)
	}
	for name, v := range map[string]cluster.Controller{
		"no leader": view("", peers), "without this host": view("x", "mq_d:mq-d:9878"),
		"another id": view("x", peers+"n1:mq-e:9878"), "another port": view("x", peers+"mq_e:mq-e:9879"),
	} {
		check.Equal(t, name, len(f.hostsOf(v)), 0)
	}
}

func TestLearnedHostsEndWithAnEditOfTheList(t *testing.T) {
	f := parse(t, three)
	check.NoError(t, os.Mkdir(f.partPath(""), 0o700))
	check.NoError(t, f.saveHosts([]string{"mq-b", "mq-c", "mq-d"}))
	check.Equal(t, "learned", strings.Join(f.learnedHosts(), " "), "mq-b mq-c mq-d")
	f.Hosts = []string{"mq-b", "x", "y"}
	check.Equal(t, "edited", strings.Join(f.learnedHosts(), " "), "mq-b x y")
}

func TestDaemonRefusesTheFileOfAHost(t *testing.T) {
	path := filepath.Join(t.TempDir(), "castor.conf")
	check.NoError(t, os.WriteFile(path, []byte(three+"dataDir=/data\n"), 0o600))
	_, _, err := conf.LoadTolerant[conf.Broker](path, nil, nil)
	if err == nil || !strings.Contains(err.Error(), "parts") {
		t.Error(err)
	}
}

func TestATildeIsTheHomeFolder(t *testing.T) {
	t.Setenv("HOME", "/home/u")
	f := parse(t, "dataDir=~/mq\nclusterSecretFile=~/secret")
	check.Equal(t, "dataDir", f.DataDir, "/home/u/mq")
	check.Equal(t, "secret", f.keys(Broker, f.Hosts)["clusterSecretFile"], "/home/u/secret")
}

func TestTheConsoleOfAClosedClusterAsksForALogin(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "authenticationEnabled=true": "true", "authenticationEnabled=true\nconsole.login=false": "false",
	} {
		check.Equal(t, text, parse(t, text).keys(Console, nil)["login"], want)
	}
}

func TestOnlyTheFirstHostBringsTheDataOfASingleServer(t *testing.T) {
	dir := "dataDir=" + t.TempDir() + "\n"
	single, first := parse(t, dir), parse(t, dir+three)
	second := parse(t, dir+"host=mq-b\nhosts=mq-a;mq-b;mq-c")
	check.NoError(t, os.Mkdir(single.partPath(""), 0o700))
	check.NoError(t, second.checkFounder())
	check.Must(single.writeConfig(Broker, single.Hosts))
	check.Equal(t, "refused", (&Server{file: second}).checkAtStart(t.Context()) != nil, true)
	check.NoError(t, first.checkFounder())
	check.Must(first.writeConfig(Broker, first.Hosts))
	check.NoError(t, second.checkFounder())
}

func TestAnAddedHostOnlyJoinsAQuorum(t *testing.T) {
	for added, want := range map[string]bool{"": false, "mq-a": false, "mq-a;MQ-B": true} {
		cfg := check.Must(load[conf.Controller](parse(t, three+"addedHosts="+added), Controller))
		check.Equal(t, added, cfg.ControllerJoinOnly, want)
	}
}

func TestAListMayHaveFullWidthSeparators(t *testing.T) {
	check.Equal(t, "added", parse(t, three+"addedHosts=mq-a，mq-b").Added, true)
}

func TestDoubtfulSettingsAreRefused(t *testing.T) {
	for line, want := range map[string]string{
		"storePathRootDir=/ssd  # the fast disk": "comment is part", `broker.brokerName="a"`: "quotes are part",
		"brokerName=${NAME}": "placeholder", `storePathRootDir=D:\mq`: "backslash",
		"console.login=yes":    "true or false",
		"addedHosts=mq-a;mq-d": `"mq-d" is not one of hosts`, "namesrvAddr=old:9876": "derives this setting from hosts",
		"broker.brokerIP1=mq-a": "derives this setting from host,", "enableControllerMode=false": "derives",
		"brokerIP2=10.1.0.2": "",
		"brokerIP1=mq-b":     "", "namesrvAddr=mq-c:9876;mq-b:9876;mq-a:9876": "",
		"storePathRootDir=${user.home}/s": "",
		"fileReservedTime=7d":             "", `console.label=\u00231`: "", "host=mq-b": "",
	} {
		_, err := Parse("castor.conf", "/etc/castor", []byte(three+line), t.TempDir())
		got := fmt.Sprint(err)
		named := strings.HasPrefix(got, "castor.conf:3: ") && strings.Contains(got, want)
		if want == "" && err != nil || want != "" && !named {
			t.Errorf("%s: got %s, want %q", line, got, want)
		}
	}
}

func TestALoadBalancerIsNoFloatingIP(t *testing.T) {
	for _, text := range []string{"", "groupAddress=10.0.0.8:1", "floatingIP=10.0.0.9\ngroupAddress=10.0.0.8:1"} {
		f := parse(t, three+text)
		check.Equal(t, text, f.keys(Broker, f.Hosts)["groupAddressFloats"], "")
	}
}

func TestSettingsAreComparedWithTheSites(t *testing.T) {
	const sites = "sites=mq-a@east;mq-b@east;mq-c@west"
	for line, want := range map[string]string{
		"\nmasterZone=eats": "the sites are east and west", "\nbroker.masterZone=eats": "the sites are",
		"\nminInSyncZones=3": "only the sites", "\nbrokerZone=west": "puts this host in east",
		"\ninSyncReplicas=4": "only 3 hosts", "\nminInSyncReplicas=4": "only 3 hosts",
		";mq-d@west":        `"mq-d" is not one of hosts`,
		"\nmasterZone=West": "", "\nminInSyncZones=2": "", "\nbrokerZone=East": "", "\ninSyncReplicas=3": "",
	} {
		_, err := Parse("castor.conf", "/etc/castor", []byte(three+sites+line), t.TempDir())
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", line, err, want)
		}
	}
}

func TestAFileWithoutSettingsIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "castor.conf")
	read := func(text string) error {
		check.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		_, err := ReadFile(path, t.TempDir())
		return err
	}
	for _, text := range []string{"", " \n", "\x00\x00\x00", "# The rest is lost.\n"} {
		got := fmt.Sprint(read(text))
		if !strings.Contains(got, path+" has no settings") || !strings.Contains(got, "install") {
			t.Errorf("the error for %q is %s", text, got)
		}
	}
	check.NoError(t, read("hosts=\n"))
	check.Must(ReadFile("", t.TempDir()))
}

func TestAFailedFirstWriteLeavesNoEmptyFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	check.NoError(t, os.MkdirAll(filepath.Join(path+vfs.TempSuffix, "obstacle"), 0o700))
	check.Equal(t, "the write fails", WritePrivate(path, []byte("text")) != nil, true)
	_, err := os.Stat(path)
	check.Equal(t, "the file is absent", os.IsNotExist(err), true)

	check.NoError(t, os.RemoveAll(path+vfs.TempSuffix))
	check.NoError(t, os.WriteFile(path+vfs.TempSuffix, []byte("a longer remnant"), 0o644))
	check.NoError(t, WritePrivate(path, []byte("text")))
	check.Equal(t, "the text", string(check.Must(os.ReadFile(path))), "text")
	check.Equal(t, "the permissions", check.Must(os.Stat(path)).Mode().Perm(), 0o600)
}
