package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestProfile(t *testing.T) {
	home := t.TempDir()
	path := filepath.Join(home, ".castor", "profile")
	check.NoError(t, os.Mkdir(filepath.Dir(path), 0o700))
	text := "\uFEFFnamesrvAddr=a:1;b:1\r\naccessKey=u\r\nsecretKey=p \r\nclusterSecretFile=secret\r\n"
	check.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	all := "a:1;b:1 p " + filepath.Join(home, ".castor", "secret")
	for _, c := range []struct{ env, args, want string }{
		{"", "status", all},
		{"", "status -n b:1", all},
		{"", "status -n other:1", ""},
		{"", "find -- -n=other:1", all},
		{"", "status -n=b:1;other:1", ""},
		{"", "admin topicList --namesrvAddr other:1", ""},
		{"", "admin topicList -nother:1", ""},
		{"", "status -n b:1 -n other:1", ""},
		{"", "admin brokerStatus -b b:2", all},
		{"", "admin brokerStatus -b other:2", ""},
		{"", "admin getControllerConfig --controllerAddress=b:3;other:3", ""},
		{"", "admin updateBrokerConfig -b b:2 -k groupAddress -v other:2", all},
		{"", "admin wipeWritePerm -b broker-a", all},
		{"", "admin topicList -c DefaultCluster", all},
		{"", "backup -c broker.conf", ""},
		{"", "doctor -c=broker.conf", ""},
		{"", "backup -config broker.conf", ""},
		{"", "doctor -address other:2", ""},
		{"NAMESRV_ADDR=other:1", "status", ""},
		{"JAVA_OPT=-Drocketmq.namesrv.addr=other:1", "status", ""},
		{"CASTOR_PROFILE=off", "status", ""},
		{"CASTOR_PROFILE=" + path, "status -n other:1", all},
		{"ROCKETMQ_ACCESS_KEY=v", "status", strings.Replace(all, " p ", " ", 1)},
		{"CASTOR_CLUSTER_SECRET_FILE=x", "status", "a:1;b:1 p"},
	} {
		name, value, _ := strings.Cut(c.env, "=")
		env := map[string]string{"HOME": home, name: value}
		got, _, err := Profile(func(name string) string { return env[name] }, strings.Fields(c.args))
		check.NoError(t, err)
		words := strings.Fields(got["NAMESRV_ADDR"] + " " + got["ROCKETMQ_SECRET_KEY"] + " " +
			got["CASTOR_CLUSTER_SECRET_FILE"])
		check.Equal(t, c.env+" "+c.args, strings.Join(words, " "), c.want)
	}
}

func TestBadProfile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "profile")
	for _, c := range [][2]string{
		{"", "no such file"}, {"accessKey=u", "no namesrvAddr"}, {"\naccesKey=u", ":2: unknown"},
		{"namesrvAddr=a:1\naccessKey=u", path + " has an accessKey, but no secretKey"},
		{"namesrvAddr=a:1\nsecretKey=p", path + " has a secretKey, but no accessKey"},
	} {
		if c[0] != "" {
			check.NoError(t, os.WriteFile(path, []byte(c[0]), 0o600))
		}
		env := map[string]string{ProfileVariable: path}
		_, _, err := Profile(func(name string) string { return env[name] }, nil)
		if err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%q: %v", c[0], err)
		}
	}
}

func TestAProfileThatVerifiesServersAppliesToAnyBroker(t *testing.T) {
	home := t.TempDir()
	path := filepath.Join(home, ".castor", "profile")
	check.NoError(t, os.Mkdir(filepath.Dir(path), 0o700))
	text := "namesrvAddr=a:1\ntls.enable=true\ntls.client.authServer=true\ntls.client.trustCertPath=ca.pem"
	check.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	env := map[string]string{"HOME": home}
	got, _, err := Profile(func(name string) string { return env[name] }, []string{"doctor", "-b", "127.0.0.1:2"})
	check.NoError(t, err)
	check.Equal(t, "name servers", got["NAMESRV_ADDR"], "a:1")
}

func TestThePathsOfALinkedProfile(t *testing.T) {
	home, dir := t.TempDir(), check.Must(filepath.EvalSymlinks(t.TempDir()))
	text := "namesrvAddr=a:1\nclusterSecretFile=secret\ntls.client.trustCertPath=~/ca.pem"
	check.NoError(t, os.WriteFile(filepath.Join(dir, "profile"), []byte(text), 0o600))
	check.NoError(t, os.Mkdir(filepath.Join(home, ".castor"), 0o700))
	check.NoError(t, os.Symlink(filepath.Join(dir, "profile"), filepath.Join(home, ".castor", "profile")))
	env := map[string]string{"HOME": home}
	got, _, err := Profile(func(name string) string { return env[name] }, nil)
	check.NoError(t, err)
	check.Equal(t, "secret", got["CASTOR_CLUSTER_SECRET_FILE"], filepath.Join(dir, "secret"))
	check.Equal(t, "authority", got["ROCKETMQ_TLS_CLIENT_TRUST_CERT_PATH"], filepath.Join(home, "ca.pem"))
}

func TestProfileSaysThatItOverridesAnAddressServer(t *testing.T) {
	path := filepath.Join(t.TempDir(), "profile")
	check.NoError(t, os.WriteFile(path, []byte("namesrvAddr=a:1"), 0o600))
	env := map[string]string{ProfileVariable: path, "JAVA_OPT": "-Drocketmq.namesrv.domain=other:8080"}
	for args, want := range map[string]bool{"apply -f all.yaml": true, "status -n a:1": false} {
		_, doubts, err := Profile(func(name string) string { return env[name] }, strings.Fields(args))
		check.NoError(t, err)
		check.Equal(t, "a warning for "+args, strings.Contains(fmt.Sprint(doubts), "address server other:8080"), want)
	}
}

func TestAFailedCommandNamesTheVariableThatOverridesItsProfile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "profile")
	check.NoError(t, os.WriteFile(path, []byte("namesrvAddr=a:1;b:1"), 0o600))
	for _, c := range []struct {
		profile, named, args string
		want                 bool
	}{
		{path, "other:1", "status", true},
		{path, "other:1", "status -n a:1", false},
		{path, "b:1", "status", false},
		{path, "", "status", false},
		{"", "other:1", "status", false},
	} {
		env := map[string]string{ProfileVariable: c.profile, "NAMESRV_ADDR": c.named}
		advice := OverrideAdvice(func(name string) string { return env[name] }, strings.Fields(c.args))
		check.Equal(t, fmt.Sprint(c), strings.Contains(advice, "unset NAMESRV_ADDR"), c.want)
	}
}

func TestSudoIsAdvisedOnlyIfItWouldBringAProfile(t *testing.T) {
	if findProfile("") != "" {
		t.Skip("this machine has the profile of the package")
	}
	for _, c := range []struct {
		variable string
		err      error
		want     bool
	}{
		{"", os.ErrPermission, true}, {"", os.ErrNotExist, false},
		{ProfileVariable, os.ErrPermission, false}, {"ROCKETMQ_ACCESS_KEY", os.ErrPermission, false},
	} {
		env := map[string]string{c.variable: "x"}
		advice := SudoAdvice(func(name string) string { return env[name] },
			func(string) (*os.File, error) { return nil, c.err })
		check.Equal(t, fmt.Sprint(c), strings.Contains(advice, "sudo"), c.want)
	}
}

func TestTheWayBackNeedsNoProfile(t *testing.T) {
	env := map[string]string{ProfileVariable: filepath.Join(t.TempDir(), "lost")}
	for args, goesOn := range map[string]bool{
		"topic move -from c -n a:1": true, "status -n a:1": true,
		"topic move -from c": false, "topic delete T -n a:1": false,
	} {
		_, doubts, err := Profile(func(name string) string { return env[name] }, strings.Fields(args))
		check.Equal(t, args, err == nil && len(doubts) == 1, goesOn)
	}
}
