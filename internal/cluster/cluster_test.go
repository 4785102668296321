package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// servers is a transport whose addresses say how they answer.
type servers struct {
	mu    sync.Mutex
	asked []string
}

func (s *servers) Call(
	ctx context.Context, addr string, _ code.Request, _ header.Appender, _ []byte,
) (*remoting.Reply, error) {
	s.mu.Lock()
	s.asked = append(s.asked, addr)
	s.mu.Unlock()
	var c remoting.Command
	var h header.Appender
	var data string
	switch kind, value, _ := strings.Cut(addr, "="); kind {
	case "dead":
		return nil, errors.New("dead")
	case "silent":
		<-ctx.Done()
		return nil, ctx.Err()
	case "refusing":
		c.Code = int32(code.NoPermission)
		c.Remark = []byte(value)
	case "lacking":
		c.Code = int32(code.TopicNotExist)
	case "restarted":
		c.Code = int32(code.TopicNotExist)
		h = rocketmq.WithFields(nil, routeext.IncompleteField, "true")
	case "returning":
		h = rocketmq.WithFields(nil, routeext.IncompleteField, "true")
	case "follows":
		h = &header.GetMetaDataResponse{ControllerLeaderAddress: value, Peers: "n0:" + addr + ";n1:dead;"}
	case "elected":
		h = &header.GetReplicaInfoResponse{MasterAddress: value}
	case "lists":
		data = `{"brokerMemberGroup":{"brokerAddrs":{"` + value + `":"b"}}}`
	}
	r := new(remoting.Reply)
	return r, r.Parse(remoting.AppendCommand(nil, &c, h, []byte(data))[4:])
}

func (s *servers) take() string {
	asked := strings.Join(s.asked, " ")
	s.asked = nil
	return asked
}

func TestLookupTriesNameServersInTurn(t *testing.T) {
	for _, c := range []struct {
		list, first, second string
		refusal             code.Response
		took                time.Duration
	}{
		{"dead;silent;refusing;good;dead", "dead silent refusing good", "good", 0, time.Second},
		{"dead;lacking;good", "dead lacking", "lacking", code.TopicNotExist, 0},
		{"restarted;silent;good", "restarted silent good", "good", 0, secondOpinionTimeout},
		{"dead;restarted;refusing", "dead restarted refusing", "restarted refusing dead", code.TopicNotExist, 0},
		{"restarted;returning;dead", "restarted returning dead", "returning dead restarted", 0, 0},
		{"refusing; dead;", "refusing dead", "refusing dead", code.NoPermission, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, start := &servers{}, time.Now()
			client := Via(s, time.Second, SplitAddrs(c.list)...)
			for _, want := range []string{c.first, c.second} {
				_, err := client.Route(t.Context(), "T")
				check.Equal(t, "asked", s.take(), want)
				check.Equal(t, "failed", err != nil, c.refusal != 0)
				check.Equal(t, "code", Code(err), c.refusal)
				check.Equal(t, "a server can pass it on", errors.As(err, new(*code.Error)), err != nil)
			}
			check.Equal(t, "time", time.Since(start), c.took)
		})
	}
	_, err := Via(&servers{}, 0).ClusterInfo(t.Context())
	check.Equal(t, "without name servers", err, ErrNoNameServer)
}

func TestTimeouts(t *testing.T) {
	for _, c := range []struct{ client, request, want time.Duration }{
		{0, 0, DefaultTimeout}, {time.Second, 0, time.Second}, {time.Second, time.Minute, time.Minute},
		{time.Second, NoTimeout, time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			start := time.Now()
			err := Via(&servers{}, c.client).Do(ctx, "silent", Request{Timeout: c.request})
			check.Equal(t, "error", err, context.DeadlineExceeded)
			check.Equal(t, "time", time.Since(start), c.want)
		})
	}
}

func TestMembersMergesTheNameServers(t *testing.T) {
	members, err := Via(&servers{}, 0, "lists=0", "dead", "lists=2").Members(t.Context(), "C", "g")
	check.Equal(t, "members", fmt.Sprint(members, err), "map[0:b 2:b] <nil>")
	_, err = Via(&servers{}, 0, "dead", "good").Members(t.Context(), "C", "g")
	check.Equal(t, "failed without a list", err != nil, true)
}

func TestControllers(t *testing.T) {
	s := &servers{}
	client, ctx := Via(s, 0), t.Context()
	check.Must(client.CallLeader(ctx, []string{"dead", "follows=", "follows=leader", "dead"}, Request{}))
	check.Equal(t, "asked", s.take(), "dead follows= follows=leader leader")
	_, err := client.CallLeader(ctx, []string{"follows=", "dead"}, Request{})
	check.Equal(t, "without a leader", err, ErrNoLeader)

	elected := check.Must(client.ElectedMaster(ctx, []string{"dead", "elected=", "elected=b", "elected=c"}, "g"))
	check.Equal(t, "master", elected.MasterAddress, "b")

	var views []string
	for _, v := range client.SurveyControllers(ctx, []string{"follows=x", "follows=x"}) {
		views = append(views, fmt.Sprint(v.Addr, " ", len(v.Members()), v.Err))
	}
	check.Equal(t, "views", strings.Join(views, ", "), "dead 0 dead, follows=x 2 <nil>")
}

func TestShardsFollowPermissionsAndMasters(t *testing.T) {
	route := &body.TopicRouteData{}
	for name, perm := range map[string]int32{"both": 6, "read": 4, "write": 2, "replica": 6} {
		addrs := map[int64]string{0: "m"}
		if name == "replica" {
			addrs = map[int64]string{1: "r"}
		}
		queues := body.QueueData{BrokerName: name, Perm: perm, ReadQueueNums: 3, WriteQueueNums: 2}
		route.BrokerDatas = append(route.BrokerDatas, body.BrokerData{BrokerName: name, BrokerAddrs: addrs})
		route.QueueDatas = append(route.QueueDatas, queues)
	}
	check.Equal(t, "shards", fmt.Sprint(Shards(route)), "[{both 3 2} {read 3 0} {replica 3 0} {write 0 2}]")
}

func TestToolKeysPrecedence(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tls.properties")
	check.NoError(t, os.WriteFile(file, []byte("tls.client.certPath=file\nclusterSecretFile=file"), 0o600))
	broker := &conf.Broker{TLS: conf.TLS{
		TLSEnable: true, TLSClientAuthServer: true, TLSClientCertPath: "broker", TLSClientKeyPath: "key",
		TLSClientKeyPassword: "password", TLSClientTrustCertPath: "trust", ClusterSecretFile: "broker",
		ClusterTrustCertPath: "members", ClusterAuthMode: "permissive", TLSServerMode: "disabled",
	}}
	env := map[string]string{"JAVA_OPT": "-Dtls.client.certPath=option -DclusterSecretFile=option"}
	getenv := func(name string) string { return env[name] }
	expect := func(broker *conf.Broker, want string) {
		t.Helper()
		keys := check.Must(ToolKeys(getenv, broker))
		check.Equal(t, "certificate and secret", keys.TLSClientCertPath+" "+keys.ClusterSecretFile, want)
	}
	expect(nil, "option option")
	check.Equal(t, "a broker's keys", check.Must(ToolKeys(getenv, broker)), broker.TLS)
	env["TLS_CONFIG_FILE"] = file
	expect(nil, "file file")
	env[SecretVariable] = "variable"
	expect(broker, "file variable")
	env["TLS_CONFIG_FILE"] += ".missing"
	_, err := ToolKeys(getenv, nil)
	check.Equal(t, "a missing file is an error", errors.Is(err, os.ErrNotExist), true)
}

func TestToolKeysEncryptOrNameTheCause(t *testing.T) {
	const file, options = "TLS_CONFIG_FILE", "JAVA_OPT"
	for _, c := range []struct{ variable, text, want string }{
		{file, `tls.enable="true"`, "encrypts true"},
		{file, "tls.enable=yes # on\ntls.client.authServer='true';", "encrypts true, checks true"},
		{file, "tls.enable=true\nbrokerName=a\ntls.ciphers=a\nuseTLS=true", "encrypts true"},
		{file, "tls.enable=false\ntls.client.authServer=true", "encrypts false"},
		{file, "clusterSecretFile=a\ntls.client.certPath=a", "encrypts false"},
		{options, "-Dtls.enable=on -Djdk.tls.client.protocols=a -Dtls.config.file=", "encrypts true"},
		{"ROCKETMQ_TLS_ENABLE", "true", "encrypts true"},
		{"ROCKETMQ_TLS_ENABLED", "true", "ROCKETMQ_TLS_ENABLED: unknown setting"},
		{file, "tls.enable=true\nkvConfigPath=a\ncontrollerDLegerGroup=a\ntlsTestModeEnable=false", "encrypts true"},
		{"ROCKETMQ_LISTEN_PORT", "tcp://a", "encrypts false"},
		{file, "tls.enabled=true", `unknown setting "tls.enabled" (did you mean "tls.enable"?)`},
		{file, "# tls.enable=true", "has no settings"},
		{file, "tls.enable=true\ntls.client.trustCertPath='/ca'", "the quotes are part of the value"},
		{file, "export tls.enable=true", "unknown setting"},
		{file, "t\x00l\x00s\x00", "UTF-16"},
		{file, "\xff\xfe" + strings.Join(strings.Split("tls.enable=true", ""), "\x00") + "\x00", "encrypts true"},
		{file, "tls.protocols=TLSv1.3", "tls.protocols has no effect without tls.enable"},
		{file, "tls.test.mode.enable=true", "has no effect without tls.enable"},
		{options, "-Dtls.ciphers=a", "tls.ciphers has no effect without tls.enable"},
		{file, "tls.protocols=TLSv1.3\ntls.server.certPath=a", "encrypts false"},
		{file, "tls.enable=${TLS}", "tls.properties: tls.enable=${TLS}: want true or false"},
		{file, `tls.enable=""`, "want true or false"},
		{file, "clusterAuthMode=strict", "want one of"},
		{file, "useTLS=true", "useTLS has no effect without tls.enable"},
		{file, "tls.client.authServer=true", "tls.client.authServer has no effect without tls.enable"},
		{options, "-Dtls.enable", "want true or false"},
		{options, "-Dtsl.enable=true", "unknown setting"},
		{options, "-DTLS.config=a", "unknown setting"},
	} {
		env := map[string]string{c.variable: c.text}
		if c.variable == file {
			env[file] = filepath.Join(t.TempDir(), "tls.properties")
			check.NoError(t, os.WriteFile(env[file], []byte(c.text), 0o600))
		}
		keys, err := ToolKeys(func(name string) string { return env[name] }, nil)
		got := fmt.Sprintf("encrypts %v, checks %v", keys.TLSEnable, keys.TLSClientAuthServer)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q: got %q, want %q", c.text, got, c.want)
		}
	}
}

func TestARequestThatApachesAccessControlDoesNotKnowIsUnsupported(t *testing.T) {
	for remark, want := range map[string]code.Response{
		"authorization context is empty.":       code.RequestCodeNotSupported,
		"User:shop has no permission to access": code.NoPermission,
	} {
		err := Via(new(servers), 0).Do(t.Context(), "refusing="+remark, Request{Code: code.GetRetirement})
		check.Equal(t, remark, Code(err), want)
	}
}
