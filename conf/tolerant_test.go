package conf

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

const loopback = "brokerIP1=127.0.0.1\nbrokerIP2=127.0.0.1\n"

func loadTolerant[T any, P Of[T]](t *testing.T, text string, env ...string) (c *T, reported []string) {
	t.Helper()
	c, r, err := LoadTolerant[T, P](writeFile(t, text), nil, environment(env...))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range r.Findings {
		reported = append(reported, f.Key)
	}
	return c, reported
}

func touch(t *testing.T, path string) {
	t.Helper()
	_ = os.MkdirAll(filepath.Dir(path), 0o700)
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestMalformedValuesAreReadAndReported(t *testing.T) {
	for line, want := range map[string]string{
		"diskMaxUsedSpaceRatio=70%":            "70",
		"diskMaxUsedSpaceRatio=0.8":            "80",
		"diskSpaceCleanForciblyRatio=0":        "85",
		"fileReservedTime=48 #hours":           "48",
		"fileReservedTime=7d # a week":         "168",
		"fileReservedTime=30min":               "72",
		"fileReservedTime=1.000":               "72",
		"fileReservedTime=-1":                  "72",
		"fileReservedTime=99999999999":         "2147483647",
		"syncFlushTimeout=10,000":              "10000",
		"cleanResourceInterval=1":              "100",
		"brokerClusterName=":                   "",
		"brokerId=":                            "0",
		"maxMessageSize=268435456":             "134217728",
		"maxMessageSize=1024 * 8;":             "8192",
		"maxMessageSize=2 * 1.5 KB":            "3072",
		"mappedFileSizeCommitLog=4g":           "1073741824",
		"enablePropertyFilter=yes":             "true",
		"enablePropertyFilter=ture":            "true",
		"autoCreateTopicEnable=never":          "false",
		"allAckInSyncStateSet=":                "true",
		`flushDiskType="sync-flush"`:           "SYNC_FLUSH",
		"tls.server.need.client.auth=required": "require",
		"namesrvAddr=a:1,b:2":                  "a:1;b:2",
		"deleteWhen=noon":                      "04",
		"bindAddress=127.0.0.1 # local":        "127.0.0.1",
		`brokerName="a"`:                       `"a"`,
		"brokerName=${NAME}":                   "${NAME}",
		"regionId=\xe9":                        "é",
		"storePathRootDir=/d # disk 2":         "/d # disk 2",
		"storePathRootDir=~/x":                 "/home/op/x",
		"storePathRootDir=${user.home}/x":      "/home/op/x",
		"storePathRootDir=$HOME/x":             "/home/op/x",
	} {
		key, _, _ := strings.Cut(line, "=")
		b, reported := loadTolerant[Broker](t, loopback+line)
		reported = slices.DeleteFunc(reported, func(k string) bool { return k == "frameMaxLength" }) // It follows.
		if got := Values(b, []string{key})[key]; got != want || !slices.Equal(reported, []string{key}) {
			t.Errorf("%s: got %q, want %q; reported %v", line, got, want, reported)
		}
	}
}

func TestUnsafeValuesStopTheStart(t *testing.T) {
	for _, line := range []string{
		"tls.server.mode=strict", "tls.enable=${TLS}", "listenPort=70000", "namesrvAddr=a", "messageDelayLevel=1x",
		"aclEnable=maybe", "authenticationEnabled=${AUTH}",
	} {
		key, _, _ := strings.Cut(line, "=")
		_, _, err := LoadTolerant[Broker](writeFile(t, loopback+line), nil, nil)
		if err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", line, err)
		}
	}
	_, _, err := LoadTolerant[Namesrv](writeFile(t, "a\x00=\x001\x00"), nil, nil)
	if err == nil || !strings.Contains(err.Error(), "UTF-16") {
		t.Error(err)
	}
}

func TestExistingDataStaysInUse(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, tt := range []struct{ text, fresh, former string }{
		{"storePathRootDir=~/x", "new/x", "~/x"},
		{"# \xca\xfd\nstorePathRootDir=数据", "数据", asLatin1("数据")},
		{"", "new/store", "old/store"},
	} {
		for _, want := range []string{tt.fresh, tt.former} {
			b, _ := loadTolerant[Broker](t, loopback+tt.text, "HOME", "old", "JAVA_OPT", "-Duser.home=new")
			if b.StorePathRootDir != want {
				t.Errorf("%q: got %q, want %q", tt.text, b.StorePathRootDir, want)
			}
			touch(t, tt.former+"/state.db")
		}
	}
	for _, want := range []string{"c/raft-n1", "c"} {
		c, _ := loadTolerant[Controller](t,
			"controllerDLegerPeers=n0-a:1;n1-a:2\ncontrollerDLegerSelfId=n1\ncontrollerStorePath=c")
		if c.ControllerStorePath != want {
			t.Errorf("got %q, want %q", c.ControllerStorePath, want)
		}
		touch(t, "c/raft.db")
	}
}

func TestJavaOptions(t *testing.T) {
	b, reported := loadTolerant[Broker](t, loopback+"tls.server.mode=disabled", "NAMESRV_ADDR", "e:1",
		"JAVA_OPT", "-Xmx1g -Dtls.server.mode=enforcing -Drocketmq.namesrv.addr=a:1 -DlistenPort=1",
		"JAVA_OPT_EXT", `"-Drocketmq.namesrv.addr=b:1 -Drocketmq.broker.diskSpaceWarningLevelRatio=0.98"`)
	if b.TLSServerMode != "enforcing" || !b.TLSEnable || b.NamesrvAddr != "b:1" || b.ListenPort != 10911 ||
		b.DiskSpaceWarningLevelRatio != 98 || !slices.Contains(reported, "listenPort") {
		t.Errorf("reported %v\n%+v", reported, b)
	}
	n, _ := loadTolerant[Namesrv](t, "tls.server.need.client.auth=require", "JAVA_OPT", "-Dtls.server.mode=enforcing")
	if n.TLSTestModeEnable {
		t.Error("test mode would skip the client check")
	}
}

func TestQuorumFromJRaftKeys(t *testing.T) {
	const text = "controllerType=jRaft\njRaftInitConf=c-0:1,c-1:1\njRaftControllerRPCAddr=c-0:2,c-1:2\n"
	c, reported := loadTolerant[Controller](t, text+"jRaftServerId=c-1:1")
	if c.ControllerDLegerPeers != "n0-c-0:2;n1-c-1:2" || c.ControllerDLegerSelfId != "n1" || len(reported) != 1 {
		t.Errorf("%+v, reported %v", c.Quorum, reported)
	}
	_, _, err := LoadTolerant[Controller](writeFile(t, text), nil, nil)
	if err == nil || !strings.Contains(err.Error(), "jRaftServerId") {
		t.Error(err)
	}
}

// FuzzTolerantValue checks that a key ends up valid, and that no malformed value passes silently.
func FuzzTolerantValue(f *testing.F) {
	for _, seed := range []string{"", "0.5", "9*9k", `"on" # x`, "99999999999999999999d", "010", "\xff"} {
		f.Add(seed)
	}
	keys, defaults := Keys(&Broker{}), Default[Broker]()
	f.Fuzz(func(t *testing.T, text string) {
		b := *defaults
		for _, k := range keys {
			l := loader{value: reflect.ValueOf(&b).Elem(), report: &Report{}, env: environment()}
			accepted := l.setTolerantly(k, "fuzz", 1, text)
			if !k.set(l.value, k.text(l.value)) || accepted && len(l.report.Findings) == 0 && !k.set(l.value, text) {
				t.Errorf("%s=%q became %q", k.Name, text, k.text(l.value))
			}
		}
	})
}

func TestAMaskedSecretIsReported(t *testing.T) {
	if _, reported := loadTolerant[Namesrv](t, "tls.server.keyPassword="+Mask); len(reported) != 1 {
		t.Errorf("reported %v", reported)
	}
}
