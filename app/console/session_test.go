package console

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/auth"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestSessionHasItsUsersRights(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	check.NoError(t, os.WriteFile(secret, []byte(strings.Repeat("0123456789abcdef", 4)), 0o600))
	_, admin := startCluster(t, map[string]string{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"clusterSecretFile": secret, "clusterAuthMode": "permissive",
		"initAuthenticationUser":               `{"username":"root","password":"root-secret"}`,
		"innerClientAuthenticationCredentials": `{"accessKey":"root","secretKey":"root-secret"}`,
	}, auth.Credentials{AccessKey: "root", SecretKey: "root-secret"})
	// The console's secret must not add to the rights of its users.
	environment := map[string]string{remote.SecretVariable: secret}
	transport, err := NewTransport(func(name string) string { return environment[name] })
	check.NoError(t, err)
	t.Cleanup(transport.Close)
	admin.Transport = transport
	root, reader := visit(t, Config{Admin: admin}), visit(t, Config{Admin: admin, RequireLogin: true})
	root.expect("GET /", "", "Log in as a user")
	root.expect("POST /switch?broker=broker-a&id=2", "confirmed=yes", "The request failed")
	root.expect("POST /login", "user=root&password=root-secret", "accepts sends")
	root.createTopic("orders")
	root.expect("POST /users", "user=reader&password=reader-secret", "Done")

	for _, form := range []string{"user=reader&password=x", "user=reader", "user=unknown&password=x", ""} {
		reader.expect("POST /login", form, "Wrong user name or password")
	}
	reader.expect("POST /login", "user=reader&password=reader-secret", "Log out")
	for _, path := range []string{"/timers", "/transactions", "/users", "/messages"} {
		reader.expect("GET "+path+"?topic=orders", "", "has no permission")
	}
	reader.expect("GET /timers", "", "Choose a topic")
	reader.expect("POST /topic/delete?topic=orders", "confirmed=yes", "no permission")
	root.expect("POST /rule?user=reader", "resource=*&actions=Get,List&decision=Allow&confirmed=yes", "Done")
	reader.expect("GET /", "", "Recent elections")
	reader.expect("POST /switch?broker=broker-a&id=2", "confirmed=yes", "Only a super user")

	root.expect("POST /user?user=reader", "status=disable", "Done")
	reader.expect("POST /topic/send?topic=orders", "body=x", "<h1>Log in</h1>")
	root.expect("POST /user/delete?user=reader", "confirmed=yes", "Done")
	root.expect("POST /logout", "", "Log in as a user")

	reader.await("POST /login", "user=root&password=x", "Too many failed logins")
}

func TestOnlyAnOpenConsoleServesOthersWithoutALogin(t *testing.T) {
	named := []string{"mq.example.com"}
	for _, c := range []struct {
		cfg           Config
		login, warned bool
	}{
		{cfg: Config{}},
		{cfg: Config{Hosts: named}, login: true},
		{cfg: Config{Hosts: named, Open: true}, warned: true},
		{cfg: Config{Hosts: named, Open: true, RequireLogin: true}, login: true},
	} {
		core, logs := observer.New(zap.WarnLevel)
		c.cfg.Listen, c.cfg.Log, c.cfg.Admin.NameServers = "127.0.0.1:0", zap.New(core), []string{"unused:9876"}
		s := check.Must(New(c.cfg))
		check.NoError(t, s.listener.Close())
		check.Equal(t, "login and warning", [2]bool{s.RequiresLogin(), logs.Len() > 0}, [2]bool{c.login, c.warned})
	}
}

func TestAUserDoesNotGetTheAddressOfTheConsole(t *testing.T) {
	_, admin := startCluster(t, map[string]string{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"innerClientAuthenticationCredentials": `{"accessKey":"root","secretKey":"root-secret"}`,
	}, auth.Credentials{AccessKey: "root", SecretKey: "root-secret"})
	root := visit(t, Config{Admin: admin, RequireLogin: true})
	root.expect("POST /login", "user=root&password=root-secret", "accepts sends")
	root.createTopic("ledger")
	root.expect("POST /users", "user=inside&password=inside-secret", "Done")

	// The console connects to the brokers from 127.0.0.1, which this network includes.
	root.expect("POST /rule?user=inside",
		"resource=*&actions=All&decision=Allow&sources=127.0.0.0/29&confirmed=yes", "Done")
	for browser, want := range map[string]string{"127.0.0.2": "Next offset", "127.0.0.9": "from 127.0.0.9 through"} {
		v := visit(t, Config{Admin: admin, RequireLogin: true})
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(browser)}}
		v.client.Transport = &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}
		v.expect("POST /login", "user=inside&password=inside-secret", "Log out")
		v.expect("GET /topic?topic=ledger", "", want)
	}
}
