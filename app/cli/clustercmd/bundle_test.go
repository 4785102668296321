package clustercmd

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/telemetry/diagnostics"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// bundle runs the command, and returns the files of its archive. Profiles are decompressed.
func (s *shell) bundle(flags string) map[string]string {
	name := filepath.Join(s.t.TempDir(), "bundle.tar.gz")
	s.ok("bundle -o "+name+" "+flags, "")
	check.Equal(s.t, "mode", check.Must(os.Stat(name)).Mode(), 0o600)
	s.fails("bundle -o "+name, "", "file exists")
	archive := tar.NewReader(check.Must(gzip.NewReader(bytes.NewReader(check.Must(os.ReadFile(name))))))
	files := map[string]string{}
	for h, err := archive.Next(); !errors.Is(err, io.EOF); h, err = archive.Next() {
		check.NoError(s.t, err)
		var content io.Reader = archive
		if path.Ext(h.Name) == ".pprof" {
			content = check.Must(gzip.NewReader(archive))
		}
		_, name, _ := strings.Cut(h.Name, "/")
		files[name] = string(check.Must(io.ReadAll(content)))
	}
	return files
}

func TestBundle(t *testing.T) {
	const planted = "PLANTED"
	secretFile := filepath.Join(t.TempDir(), "secret")
	check.NoError(t, os.WriteFile(secretFile, []byte(strings.Repeat(planted, 5)), 0o600))
	encoder := zapcore.NewConsoleEncoder(zap.NewProductionEncoderConfig())
	log := zap.New(zapcore.NewCore(encoder, zapcore.AddSync(&diagnostics.Log), zap.DebugLevel))
	servers, err := dev.Start(t.Context(), dev.Options{
		Dir: t.TempDir(), Log: log, Brokers: 2, Controllers: 1, SecretFile: secretFile, FS: vfs.Unsynced{},
		Keys: map[string]string{
			"mappedFileSizeCommitLog": "8388608", "authenticationEnabled": "true", "authorizationEnabled": "true",
			"initAuthenticationUser": `{"username":"root","password":"PLANTED-root"}`,
			"objectStoreSecretKey":   "PLANTED-s3", "objectStoreEndpoint": "https://me:PLANTED@127.0.0.1/?t=PLANTED",
			"tls.server.keyPassword": "PLANTED-tls", "metricsGrpcExporterHeader": "token:PLANTED",
			"metricsLabel": "token:PLANTED", "objectStoreRoleTokenFile": planted, "objectStoreRegion": "a # PLANTED",
			"objectStoreRoleArn": `a initAuthenticationUser={"password": "PLANTED"}`,
			// A busy machine must not cause an election.
			"controllerHeartBeatTimeoutMills": "60000",
		},
	})
	t.Cleanup(func() { check.NoError(t, servers.Stop()) })
	check.NoError(t, err)
	root := testcluster.NewClient(t, nil).As("root", "PLANTED-root")
	s := &shell{&testcluster.Cluster{Cluster: servers, Client: root}, t, map[string]string{
		"NAMESRV_ADDR": servers.Names, cluster.SecretVariable: secretFile,
		"ROCKETMQ_ACCESS_KEY": "root", "ROCKETMQ_SECRET_KEY": "PLANTED-root",
	}}
	s.AwaitInSync(2)
	master := s.AwaitMaster("")
	check.Eventually(t, "a send", func() bool { exit, _, _ := s.run("produce T", "PLANTED-body"); return exit == 0 })
	s.OK(master, code.AuthCreateUser, &header.CreateUserRequest{Username: "alice"},
		[]byte(`{"username":"alice","password":"PLANTED-alice","userType":"Normal"}`))
	log.Warn("configuration", zap.Stringer("finding", conf.Finding{Kind: conf.Unknown, Key: "secrt", Value: planted}))
	log.Warn("configuration", zap.Stringer("finding", conf.Finding{Kind: conf.Unknown, Key: planted}))
	for _, text := range []string{"fileReservedTime=PLANTED", "namesrvAddr=PLANTED", "PLANTED", "PLANTED=path"} {
		s.Reply(master, code.UpdateBrokerConfig, nil, []byte(text))
		s.Reply(s.Names, code.UpdateNamesrvConfig, nil, []byte(text))
	}
	root.As("PLANTED-root", "root").Reply(master, code.GetBrokerConfig, nil, nil) // The keys are swapped.

	files := s.bundle("-cpu 50ms")
	for name, text := range files {
		if i := strings.Index(text, planted); i >= 0 {
			t.Errorf("%s has %q", name, text[max(0, i-80):i+len(planted)])
		}
	}
	folder := func(kind, addr string) string { return kind + "-" + strings.ReplaceAll(addr, ":", "_") }
	folders := []string{
		folder("namesrv", s.Names), folder("controller", s.Controllers[0]),
		folder("broker-a", s.Brokers[0].Addr), folder("broker-a", s.Brokers[1].Addr),
	}
	for _, dir := range folders {
		for name, want := range map[string]string{
			"config.properties": "bindAddress=127.0.0.1", "log.txt": "key: ******", "goroutines.txt": "remoting",
			"heap.pprof": "inuse_space", "cpu.pprof": "nanoseconds",
		} {
			check.Equal(t, dir+"/"+name+" has "+want, strings.Contains(files[dir+"/"+name], want), true)
		}
	}
	check.Equal(t, "topics", strings.Contains(files[folder("broker-a", master)+"/topics.json"], `"T"`), true)
	check.Equal(t, "missing", strings.Count(files["missing.txt"], "\n"), 1)
	for _, item := range []string{"", "cpu", "cpu 31s", "cpu -1s", "../log"} {
		reply := s.Reply(master, code.GetDiagnostics, nil, []byte(item))
		check.Equal(t, item, code.Response(reply.Code), code.InvalidParameter)
	}

	// A user who may read the configuration, but is no super user and no member, gets no log.
	s.OK(master, code.AuthCreateACL, &header.CreateAclRequest{Subject: "User:alice"}, []byte(`{"subject":"User:alice",
		"policies":[{"entries":[{"resource":"Cluster:*","actions":["All"],"decision":"Allow"}]}]}`))
	s.env = map[string]string{
		"NAMESRV_ADDR": s.Names, "ROCKETMQ_ACCESS_KEY": "alice", "ROCKETMQ_SECRET_KEY": "PLANTED-alice",
	}
	for _, b := range s.Brokers {
		check.Eventually(t, "the rule", func() bool {
			return root.As("alice", "PLANTED-alice").Reply(b.Addr, code.GetBrokerConfig, nil, nil).Code == 0
		})
	}
	files = s.bundle("-cpu 50ms")
	check.Equal(t, "the configuration", files[folder("broker-a", master)+"/config.properties"] != "", true)
	for _, dir := range folders {
		if files[dir+"/log.txt"] != "" ||
			!strings.Contains(files["missing.txt"], dir+"/log.txt, goroutines.txt, heap.pprof, cpu.pprof: CODE: 16") {
			t.Errorf("%s: missing.txt is %s", dir, files["missing.txt"])
		}
	}
	testUserWhoMayOnlySubscribe(t, s, master)
	s.Kill(s.Brokers[1])
	s.Ended(s.Brokers[1])
	check.Equal(t, "a dead server", strings.Contains(s.bundle("-cpu 0")["missing.txt"], folders[3]+": "), true)
}

func testUserWhoMayOnlySubscribe(t *testing.T, s *shell, master string) {
	s.OK(master, code.AuthCreateACL, &header.CreateAclRequest{Subject: "User:alice"}, []byte(`{"subject":"User:alice",
		"policies":[{"entries":[{"resource":"Topic:T","actions":["Sub"],"decision":"Allow"},
		{"resource":"Group:g","actions":["Sub"],"decision":"Allow"}]}]}`))
	_, stdout, stderr := s.run("consume T -group g", "")
	check.Equal(t, "the message", stdout, "PLANTED-body\n")
	check.Equal(t, "a warning in "+stderr, strings.Contains(stderr, "warning"), false)

	s.OK(master, code.HeartBeat, nil, []byte(`{"clientID":"c","consumerDataSet":[{"groupName":"g"}]}`))
	_, _, stderr = s.run("consume T -group g", "")
	check.Equal(t, "the refusal in "+stderr, strings.Contains(stderr, "which own its offsets"), true)
}

func TestSecretsOfApacheServersAreMasked(t *testing.T) {
	config := map[string]string{"initAuthenticationUser": "X", "url": "http://u:X@h/?a=X&c=X", "k": "v"}
	if got := string(redact(configText(config))); strings.Contains(got, "X") || !strings.Contains(got, "k=v") {
		t.Error(got)
	}
}

func TestSecretsWithOddCharactersAreMasked(t *testing.T) {
	urls := []string{
		"http://u:X@X@h", "http://u:X/X@h/b", "http://u:X?X@h", "http://h/?a=X@X&t=X", `http://u:X"X@h`, "http://X@h",
	}
	texts := []string{`warn	the argument "X" is ignored, as in Java`, `{"msg":"the argument \"X\" is ignored, as"}`}
	for _, text := range []string{
		"f:1: listenPort=X: want a number", "field X not found in the keys of an account", `b password="X"`,
		"read the token: open X: file name too long", `the server failed: objectStoreRole="X": want a role`,
	} {
		texts = append(texts, fmt.Sprintf(`{"error":%q}`, text))
	}
	for _, url := range urls {
		texts = append(texts, fmt.Sprintf(`{"error":%q,"k":"v"}`, fmt.Sprintf("Get %q: refused", url)))
	}
	for _, value := range append(urls, "u:X@h:4317", "http://u:X X@h") {
		texts = append(texts, string(configText(map[string]string{"endpoint": value})))
	}
	for _, text := range texts {
		got := redact([]byte(text))
		if bytes.Contains(got, []byte("X")) || json.Valid(got) != json.Valid([]byte(text)) {
			t.Errorf("%s became %s", text, got)
		}
	}
	const harmless = `{"url":"http://h/b","client":"10.0.0.1@4711","passwords":{},"e":"open a: no such file"}`
	check.Equal(t, "other text", string(redact([]byte(harmless))), harmless)
}

func TestOnlyLinesWithACueAreSearchedForSecrets(t *testing.T) {
	searches := 0
	defer func(places []secretPlace) { secretPlaces = places }(slices.Clone(secretPlaces))
	for i, p := range secretPlaces {
		secretPlaces[i].pattern = func() *regexp.Regexp {
			searches++
			return p.pattern()
		}
	}
	harmless := strings.Repeat("\t\"topicName\":\"Orders\",\n", 1000)
	got := string(redact([]byte(harmless + "a PassWord=X\n" + harmless)))
	check.Equal(t, "the text", got, harmless+"a PassWord="+conf.Mask+"\n"+harmless)
	check.Equal(t, "searches", searches, 1)
	check.Equal(t, "a long s", string(redact([]byte("\u017fecret=X"))), "\u017fecret="+conf.Mask)
}

func testBundleToStandardOutput(t *testing.T, s *shell) {
	archive := tar.NewReader(check.Must(gzip.NewReader(strings.NewReader(s.ok("bundle -cpu 0 -o -", "")))))
	h := check.Must(archive.Next())
	check.Equal(t, "the first file", path.Base(h.Name), "status.json")
	check.Equal(t, "a time in the future, of which tar warns", h.ModTime.After(time.Now()), false)
}
