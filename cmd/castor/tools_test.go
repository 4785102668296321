package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/cli/consolecmd"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/namesrv"
)

// startStrictCluster starts a name server and a broker that refuse plain text. The broker also
// refuses unsigned requests.
func startStrictCluster(t *testing.T) (nameServer, broker string) {
	keys := map[string]string{"tls.server.mode": "enforcing", "tls.test.mode.enable": "true", "tls.enable": "true"}
	own := map[string]string{"listenPort": "0", "bindAddress": "127.0.0.1", "kvConfigPath": t.TempDir() + "/kv"}
	maps.Copy(own, keys)
	cfg, _, err := conf.Load[conf.Namesrv]("", own, nil)
	check.NoError(t, err)
	names := check.Must(namesrv.New(cfg, namesrv.Options{Log: zap.NewNop(), Clock: clock.Real{}, FS: vfs.OS{}}))
	running := lifecycle.New(context.Background())
	running.Go("name server", names.Run)
	maps.Copy(keys, map[string]string{
		"namesrvAddr": names.Addr().String(), "authenticationEnabled": "true", "authorizationEnabled": "true",
		"initAuthenticationUser": `{"username":"root","password":"pw"}`, "mappedFileSizeCommitLog": "8388608",
	})
	servers, err := dev.Start(context.Background(), dev.Options{
		Dir: t.TempDir(), Brokers: 1, Log: zap.NewNop(), Keys: keys, FS: vfs.Unsynced{},
	})
	t.Cleanup(func() { check.NoError(t, errors.Join(servers.Stop(), running.Stop())) })
	check.NoError(t, err)
	nameServer = names.Addr().String()
	check.Eventually(t, "a topic", func() bool {
		return runMqadmin(t, "updateTopic -c DefaultCluster -t T -n "+nameServer) == nil &&
			runMqadmin(t, "sendMessage -t T -p text -n "+nameServer) == nil
	})
	return nameServer, servers.Brokers[0].Addr
}

// deadServer returns an address at which every connection ends at once.
func deadServer(t *testing.T) string {
	listener := check.Must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_ = conn.Close()
		}
	}()
	return listener.Addr().String()
}

func runMqadmin(t *testing.T, line string) error {
	var stderr strings.Builder
	if mqadmin.Main(t.Context(), strings.Fields(line), io.Discard, &stderr) != 0 {
		return errors.New(stderr.String())
	}
	return nil
}

func castor(t *testing.T, line string) error {
	if exit, _, stderr := runCastor(t, strings.Fields(line)...); exit != 0 {
		return errors.New(stderr)
	}
	return nil
}

// browseConsole logs in and looks for the topic T.
func browseConsole(t *testing.T, nameServers string) error {
	addr := "127.0.0.1:" + check.Must(freeport.Find("127.0.0.1", 1))[0]
	running := lifecycle.New(t.Context())
	running.Go("console", func(ctx context.Context) error {
		return consolecmd.Run(ctx, []string{"-n", nameServers, "-listen", addr, "-login"})
	})
	defer func() { check.NoError(t, running.Stop()) }()
	browser := http.Client{Jar: check.Must(cookiejar.New(nil))}
	var page []byte
	check.Eventually(t, "the console", func() bool {
		form := strings.NewReader("user=root&password=" + os.Getenv("ROCKETMQ_SECRET_KEY") + "&next=/topic?topic=T")
		login := check.Must(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+addr+"/login", form))
		login.Header.Set("Origin", "http://"+addr)
		login.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		response, err := browser.Do(login)
		if err == nil {
			page = check.Must(io.ReadAll(response.Body))
			check.NoError(t, response.Body.Close())
		}
		return err == nil
	})
	if !strings.Contains(string(page), "Next offset") {
		return fmt.Errorf("the page shows no queues: %s", page)
	}
	return nil
}

// mirrorTopic copies the topic T until nothing is left.
func mirrorTopic(t *testing.T, from, to string) error {
	args := []string{"status", "-wait", "1m", "-from", from, "-to", to, "-topics", "T"}
	running := lifecycle.New(t.Context())
	running.Go("mirror", func(ctx context.Context) error { return runMirror(ctx, args[3:]) })
	var err error
	check.Eventually(t, "the copy", func() bool {
		err = runMirror(running.Context(), args)
		return err == nil || running.Context().Err() != nil
	})
	return errors.Join(err, running.Stop())
}

func TestEveryToolReachesAStrictCluster(t *testing.T) {
	write := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		check.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return path
	}
	t.Setenv("ROCKETMQ_HOME", t.TempDir())
	t.Setenv("ROCKETMQ_ACCESS_KEY", "root")
	t.Setenv("ROCKETMQ_SECRET_KEY", "pw")
	t.Setenv("TLS_CONFIG_FILE", write("tls.enable=true"))
	names, broker := startStrictCluster(t)
	target, _ := startStrictCluster(t)
	names, target = deadServer(t)+";"+names, deadServer(t)+";"+target

	backUp := func(t *testing.T, args ...string) error {
		return runBackup(t.Context(), append(args, "-o", filepath.Join(t.TempDir(), "backup")))
	}
	load := func(line string) func(*testing.T) error {
		return func(*testing.T) error {
			args := append(strings.Fields(line), "-n", names, "-t", "bench-"+strings.Fields(line)[0], "-size", "16")
			exit := program().Main(t.Context(), append([]string{"bench"}, args...), os.Stdout, os.Stderr)
			if exit != 0 {
				return fmt.Errorf("exit code %d", exit)
			}
			return nil
		}
	}
	// A load that runs for a fixed time fails if a busy machine answers nothing in that time.
	timed := func(line string) func(*testing.T) error {
		return func(t *testing.T) (err error) {
			for _, seconds := range []string{"0.1", "3"} {
				if err = load(line + " -seconds " + seconds)(t); err == nil {
					break
				}
			}
			return err
		}
	}
	tools := []struct {
		name string
		run  func(*testing.T) error
	}{
		{"mqadmin", func(t *testing.T) error { return runMqadmin(t, "topicStatus -t T -n "+names) }},
		{"consume", func(t *testing.T) error { return castor(t, "consume T -until 1h -n "+names) }},
		{"doctor", func(t *testing.T) error { return castor(t, "doctor -b "+broker) }},
		{"backup", func(t *testing.T) error { return backUp(t, "-n", names, "-g", dev.Group) }},
		{"console", func(t *testing.T) error { return browseConsole(t, names) }},
		{"mirror", func(t *testing.T) error { return mirrorTopic(t, names, target) }},
		{"bench send", load("send -messages 10 -seconds 60")},
		{"bench pull", timed("pull -fill 16")},
		{"bench pop", timed("pop -fill 16")},
		{"bench txn", timed("txn -inflight 2")},
	}
	for _, tool := range tools {
		t.Run(tool.name, func(t *testing.T) {
			check.NoError(t, tool.run(t))
			for variable, wrong := range map[string]string{"TLS_CONFIG_FILE": "", "ROCKETMQ_SECRET_KEY": "wrong"} {
				t.Run("without "+variable, func(t *testing.T) {
					if t.Setenv(variable, wrong); tool.run(t) == nil {
						t.Error("the tool succeeded")
					}
				})
			}
		})
	}

	t.Run("backup also takes a broker's settings", func(t *testing.T) {
		t.Setenv("TLS_CONFIG_FILE", "")
		for variable, value := range map[string]string{
			"JAVA_OPT": "-Dtls.enable=true", "JAVA_OPT_EXT": "-Dtls.server.mode=enforcing",
			"ROCKETMQ_TLS_ENABLE": "true",
		} {
			t.Run(variable, func(t *testing.T) {
				t.Setenv(variable, value)
				check.NoError(t, backUp(t, "-b", broker))
			})
		}
		t.Setenv("ROCKETMQ_SECRET_KEY", "wrong")
		check.NoError(t, backUp(t, "-b", broker, "-c", write("tls.enable=true\n"+
			`innerClientAuthenticationCredentials={"accessKey":"root","secretKey":"pw"}`)))
	})
}
