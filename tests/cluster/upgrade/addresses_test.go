package upgrade

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

// The proxy of 0.7.0 signs for such users with its own account, and a later one signs as them.
func TestUpgradeWithRulesThatNameAddresses(t *testing.T) {
	long(t)
	old, current := build(t, release(t, "0.7.0")), testcluster.Binary(t)
	const inner, near, far = `{"accessKey":"inner","secretKey":"pw"}`, "127.0.0.1", "192.0.2.7"
	secret := keys{"clusterSecretFile": testcluster.SecretFile(t)}
	checks := testcluster.Merge(secret, keys{
		"authenticationEnabled": "true", "authorizationEnabled": "true", "innerClientAuthenticationCredentials": inner,
	})
	admin := testcluster.NewClient(t, nil).As("inner", "pw")
	names := testcluster.NewProcess(t, "namesrv", "namesrv", secret).Launch(old)
	checks["namesrvAddr"] = names.Addr
	broker := testcluster.NewProcess(t, "broker", "broker", testcluster.Merge(checks, keys{"brokerName": groupName}))
	t.Cleanup(func() { stopWithKeeper(broker, syscall.SIGKILL) })
	broker.Launch(old).AwaitLog("boot success", 1)
	admin.Served(broker.Addr, code.UpdateAndCreateTopic, testcluster.NewTopic("orders", 1), nil)
	for _, source := range []string{near, far} { // Each user is named after the address that its rule allows.
		user := rocketmq.WithFields(nil, "username", source)
		admin.OK(broker.Addr, code.AuthCreateUser, user, []byte(`{"password":"pw"}`))
		admin.OK(broker.Addr, code.AuthCreateACL, rocketmq.WithFields(nil, "subject", "User:"+source), fmt.Appendf(nil,
			`{"policies":[{"entries":[{"resource":"*","actions":["All"],"decision":"Allow","sourceIps":[%q]}]}]}`,
			source))
	}
	proxy := testcluster.NewProcess(t, "proxy", "proxy", nil)
	file := filepath.Join(proxy.Dir, "proxy.json")
	ports := keys{"bindAddress": near, "grpcServerPort": fmt.Sprint(proxy.Port), "remotingListenPort": "-1"}
	check.NoError(t, os.WriteFile(file, check.Must(json.Marshal(testcluster.Merge(checks, ports))), 0o600))
	proxy.Args = []string{"-pc", file}
	proxy.Launch(old)

	send := func(user, body string) error {
		_, err := admin.As(user, "pw").Call(proxy.Addr, code.SendMessage, testcluster.Send("orders", 0), []byte(body))
		return err
	}
	var sent []string
	for _, step := range []struct {
		name    string
		process *process
		binary  string
	}{
		{"new broker", broker, current}, {"new proxy", proxy, current},
		{"the broker goes back", broker, old}, {"the proxy goes back", proxy, old},
	} {
		stopWithKeeper(step.process, syscall.SIGTERM)
		step.process.Launch(step.binary)
		eventually(t, "a send with the "+step.name, func() bool { return send(near, step.name) == nil })
		sent = append(sent, step.name)
		refusal := fmt.Sprint(send(far, "from elsewhere"))
		check.Equal(t, step.name+": "+refusal, strings.Contains(refusal, "has no permission"), true)
		pulled := admin.As(near, "pw").OK(proxy.Addr, code.PullMessage, testcluster.Pull("g", "orders", 0, 0), nil)
		check.Equal(t, "messages", fmt.Sprint(testcluster.Texts(t, pulled)), fmt.Sprint(sent))
	}
}
