package kubecmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// record has the files of a chart's record, by name.
type record = map[string]string

// protectedRecord is a short form of what the chart writes for a protected release.
func protectedRecord() record {
	return record{
		"a": "brokerName=a\nstorePathRootDir=/home/rocketmq/store\ncontrollerAddr=c0:1;c1:1\ngroupAddress=a.prod:1\n" +
			"authenticationEnabled=true\ncoldStorePath=/cold\nmappedFileSizeCommitLog=67108864\n",
		"a.pod": `{"issuer": "", "initContainers": [{"name": "zone"}],
			"securityContext": {"runAsUser": 3000, "fsGroup": 3000, "fsGroupChangePolicy": "OnRootMismatch"},
			"containers": [{"command": ["sh", "cat\ntls.server.mode=enforcing\nclusterAuthMode=enforcing\nEND"],
				"env": [{"name": "NAMESRV_ADDR", "value": "n0:1;n1:1"}],
				"volumeMounts": [{"name": "store", "mountPath": "/home/rocketmq/store"},
					{"name": "cold", "mountPath": "/cold"}, {"name": "tmp", "mountPath": "/tmp"}]}],
			"volumes": [{"name": "cold", "persistentVolumeClaim": {"claimName": "archive"}},
				{"name": "tmp", "emptyDir": {}}, {"name": "users", "secret": {"secretName": "logins"}},
				{"name": "certificate", "secret": {"secretName": "x509"}},
				{"name": "membership", "secret": {"secretName": "key"}}]}`,
		"proxy": `{"namesrvAddr": "n0:1;n1:1"}`,
	}
}

// writeRecord writes the protected record after replacements, which have the form OLD=>NEW|OLD=>NEW.
func writeRecord(t *testing.T, changes string) string {
	folder := t.TempDir()
	var pairs []string
	for change := range strings.SplitSeq(changes, "|") {
		if old, next, ok := strings.Cut(change, "=>"); ok {
			pairs = append(pairs, old, next)
		}
	}
	for name, text := range protectedRecord() {
		text = strings.NewReplacer(pairs...).Replace(text)
		check.NoError(t, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600))
	}
	return folder
}

func judgeRecords(t *testing.T, before, after string, prepare func(*scene)) *verdict {
	s := newScene()
	s.lastFolder = writeRecord(t, before)
	folder := writeRecord(t, after)
	s.files = map[string]string{"a": filepath.Join(folder, "a"), "proxy": filepath.Join(folder, "proxy")}
	v := &verdict{wanted: &s.wanted}
	prepare(s)
	s.load(v, func(string) string { return "" })
	s.loadLast()
	s.Groups[0].Controllers = []string{"c0:1"}
	r := ownPart(&s.Status, &s.wanted)
	clear(r.settings) // Only the record tells the settings.
	v.judge(r)
	return v
}

func TestTheRecordOfTheLastUpgradeBindsTheNext(t *testing.T) {
	const (
		key      = `brokerName=a=>brokerName=a` + "\n"
		proxy    = `{"namesrvAddr"=>{`
		end      = `, "namesrvAddr"`
		variable = `"env": [=>"env": [`
		noTLS    = `tls.server.mode=enforcing=>|"certificate"=>"none"`
		mildTLS  = "mode=enforcing=>mode=permissive"
		mildAuth = "Mode=enforcing=>Mode=permissive"
		source   = `{"name": "ROCKETMQ_FILE_RESERVED_TIME", "valueFrom": {"secretKeyRef": {}}}, `
	)
	for _, c := range []struct {
		before, after, want string
		evenIfDown          bool
	}{
		{"", "", "", false},
		{"", "Dir=/home/rocketmq/store=>Dir=/home/rocketmq/store/new", "storePathRootDir", true},
		{"Dir=/home/rocketmq/store=>Dir=/typo", "", "storePathRootDir", false},
		{"", key + "storePathCommitLog=/tmp", "storePathCommitLog", true},
		{"", key + "storePathCommitLog=/home/rocketmq/store/commitlog", "", false},
		{"", key + "storePathEpochFile=/tmp/epochs", "storePathEpochFile", true},
		{"", key + "authKeyPath=/key", "", false},
		{key + "authKeyPath=/key", "", "authKeyPath", false},
		{"", "67108864=>64MB", "", false},
		{"", "67108864=>128MB", "former size", false},
		{"", key + "messageDelayLevel=1s", "former levels", false},
		{"", key + "fileReservedTime=1", "", false},
		{"", "a.prod=>a.test", "former address", false},
		{"", "c0:1;c1:1=>c0:1", "", false},
		{"", "c0:1;c1:1=>x:1", "controllerAddr", false},
		{"", "n0:1;n1:1=>n1:1;x:1", "", false},
		{"", "n0:1;n1:1=>x:1", "a runs with namesrvAddr", false},
		{"", key + "bindAddress=127.0.0.1", "shut its clients out", false},
		{key + "bindAddress=127.0.0.1", "", "", false},

		{"", `Addr": "n0:1;n1:1=>Addr": "x:1`, "proxy runs with namesrvAddr", false},
		{`Addr": "n0:1;n1:1=>Addr": "x:1`, "", "", false},
		{"", proxy + `"grpcServerPort": 9000` + end, "shut its clients out", false},
		{"", proxy + `"maxMessageSize": 4` + end, `would get "4"`, false},
		{"", proxy + `"maxMessageSize": "1024;"` + end, `would get "1024"`, false},
		{"", proxy + `"maxMessageSize": "8MB"` + end, "", false},
		{proxy + `"maxMessageSize": "8MB"` + end, "", "", false},
		{"", proxy + `"maxMessageSize": "4MB"` + end + "|" + key + "maxMessageSize=8MB", "maxMessageSize", false},
		{"", proxy + `"maxDelayTimeMills": "1d"` + end, "maxDelayTimeMills", false},
		{"", proxy + `"maxDelayTimeMills": 0` + end, "", false},
		{"", proxy + `"maxMessageGroupSize": 0` + end, "", false},
		{proxy + `"maxMessageGroupSize": 0` + end, "", "maxMessageGroupSize", false},
		{proxy + `"userPropertyMaxNum": 1000` + end, "", "userPropertyMaxNum", false},

		{"", "archive=>other", `from "archive" to "other"`, false},
		{"", `"/cold"}=>"/cold", "subPath": "x"}`, `to "archive/x"`, false},
		{"", `"/tmp"=>"/home/rocketmq/store/commitlog"`, "the volume at /home/rocketmq/store/commitlog/", true},
		{"", `"/tmp"=>"/scratch"`, "", false},
		{"", `"runAsUser": 3000=>"runAsUser": 4000`, "fsGroupChangePolicy=Always", false},
		{"", `"runAsUser": 3000=>"runAsUser": 4000|OnRootMismatch=>Always`, "", false},
		{"", `"zone"=>"other"`, "lose their zones", false},
		{"", `"zone"=>"other"|` + key + "brokerZone=east", "", false},
		{"", variable + source, "cannot be checked", false},
		{variable + source, variable + source, "", false},

		{"", noTLS, "tlsSecret and tlsMode=permissive", false},
		{noTLS, "", "tlsSecret and tlsMode=permissive", false},
		{noTLS, mildTLS, "", false},
		{mildTLS, noTLS, "", false},
		{"", "x509=>other", "may not trust", false},
		{"", `"issuer": ""=>"issuer": "Issuer/other"`, "may not trust", false},
		{`"issuer": ""=>"issuer": "ca"`, `x509=>other|"issuer": ""=>"issuer": "ca"`, "", false},
		{mildTLS, `x509=>other|"issuer": ""=>"issuer": "Issuer/other"`, "", false},
		{"", `clusterAuthMode=enforcing=>|"membership"=>"none"`, "clusterSecret and clusterAuthMode=permissive", false},
		{"", "Mode=enforcing=>Mode=inbound", "", false},
		{mildAuth, mildAuth + `|"key"=>"other"`, "Keep clusterSecret=key", false},
		{"", `"users"=>"none"`, "need usersSecret", false},
		{"Enabled=true=>Enabled=false", `"users"=>"none"`, "", false},
		{"", `"containers"=>"none"`, "the pod of a is unknown", true},
	} {
		expectRefusal(t, c, judgeRecords(t, c.before, c.after, func(*scene) {}), c.want)
		if !c.evenIfDown {
			c.want = ""
		}
		down := func(s *scene) { s.Groups[0] = group("a", "DDD", true) }
		expectRefusal(t, c, judgeRecords(t, c.before, c.after, down), c.want)
	}
}

func TestTheConnectionShowsWhetherARenamedCertificateIsTrusted(t *testing.T) {
	expectRefusal(t, "verified", judgeRecords(t, "", "x509=>other", func(s *scene) { s.verifies = true }), "")
}

func TestEachGroupIsJudgedWithTheVariablesOfItsPod(t *testing.T) {
	const options = `{"name": "JAVA_OPT", "value": "-Drocketmq.broker.diskSpaceCleanForciblyRatio=0.1"}, `
	v := judgeRecords(t, "", `"env": [=>"env": [`+options, func(*scene) {})
	v.judgeSettings("a", []settings{v.lastSettings["a"]})
	expectRefusal(t, options, v, "deleted sooner")
}

func TestOnlyAServingClusterBindsItsAddresses(t *testing.T) {
	for serves, want := range map[bool]string{true: "former address", false: ""} {
		v := &verdict{wanted: &wanted{settings: map[string]settings{"a": {"groupAddress": "b:1"}}}, serves: serves}
		v.judgeSettings("a", parseServers("groupAddress=a:1"))
		expectRefusal(t, serves, v, want)
	}
}

func TestTheModeOfARunningServerCountsWithoutARecord(t *testing.T) {
	const enforcing = "tls.server.mode=enforcing tls.server.certPath=/home/rocketmq/certificate/tls.crt"
	plain := judgeRecords(t, "", "tls.server.mode=enforcing=>|clusterAuthMode=enforcing=>", func(*scene) {}).pods["a"]
	for servers, want := range map[string]string{
		enforcing: "from enforcing to off",
		enforcing + "|tls.server.mode=permissive":                    "", // It undoes half a rollout.
		"tls.server.mode=enforcing tls.server.certPath=/own/tls.crt": "",
	} {
		v := &verdict{}
		v.judgeModes(nil, plain, parseServers(servers))
		expectRefusal(t, servers, v, want)
	}
}

func TestTheClusterIsAlsoAskedWhereItRanLast(t *testing.T) {
	w := &wanted{lastSettings: map[string]settings{"a": {"controllerAddr": "c0:1;c1:1"}}}
	check.Equal(t, "the controllers", strings.Join(w.controllerAddrs(), " "), "c0:1 c1:1")
}
