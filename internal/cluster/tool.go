package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/vfs"
	"github.com/castor-mq/castor/remoting"
)

// SecretVariable is the environment variable that names the file of the cluster secret.
const SecretVariable = "CASTOR_CLUSTER_SECRET_FILE"

// ToolKeys reads the settings of a command-line tool's connections. From weak to strong, they come
// from the -D options, the broker's keys if they are not nil, the file named by TLS_CONFIG_FILE or
// -Dtls.config.file, and SecretVariable.
func ToolKeys(getenv func(string) string, broker *conf.Broker) (conf.TLS, error) {
	p := conf.JavaProperties(func(name string) (string, bool) { return getenv(name), getenv(name) != "" })
	path := cmp.Or(getenv("TLS_CONFIG_FILE"), p["tls.config.file"])
	var base conf.TLS
	if broker != nil { // Its keys already include the -Dtls options.
		base = broker.TLS
		maps.DeleteFunc(p, func(key, _ string) bool {
			return strings.HasPrefix(key, "tls.") || base.ClusterSecretFile+base.ClusterTrustCertPath != ""
		})
	}
	if path != "" {
		if _, err := os.Stat(path); err != nil {
			return conf.TLS{}, fmt.Errorf("tls.config.file: %w", err)
		}
		file, err := remoting.TLSOverrides(vfs.OS{}, path)
		if err != nil {
			return conf.TLS{}, err
		}
		maps.Copy(p, file)
	}
	get := func(key, fallback string) string {
		if value, ok := p[key]; ok {
			return strings.TrimSpace(value)
		}
		return fallback
	}
	flag := func(key string, fallback bool) bool { return strings.EqualFold(get(key, fmt.Sprint(fallback)), "true") }
	return conf.TLS{
		TLSServerMode:          string(remoting.TLSDisabled),
		TLSEnable:              flag("tls.enable", base.TLSEnable),
		TLSClientAuthServer:    flag("tls.client.authServer", base.TLSClientAuthServer),
		TLSClientCertPath:      get("tls.client.certPath", base.TLSClientCertPath),
		TLSClientKeyPath:       get("tls.client.keyPath", base.TLSClientKeyPath),
		TLSClientKeyPassword:   get("tls.client.keyPassword", base.TLSClientKeyPassword),
		TLSClientTrustCertPath: get("tls.client.trustCertPath", base.TLSClientTrustCertPath),
		ClusterSecretFile:      cmp.Or(getenv(SecretVariable), get("clusterSecretFile", base.ClusterSecretFile)),
		ClusterTrustCertPath:   get("clusterTrustCertPath", base.ClusterTrustCertPath),
		ClusterAuthMode:        strings.ToLower(get("clusterAuthMode", base.ClusterAuthMode)),
	}, nil
}

// Tool is the client of a command-line tool, and owns its connections.
type Tool struct {
	*Client
	Conns *remoting.Client // The client's Transport. Its own methods do not sign.
	tls   *remoting.TLS
}

// Connect returns an unsigned tool with the given settings. It reads their files once.
func Connect(keys conf.TLS) (*Tool, error) {
	t, err := remoting.NewTLS(keys, vfs.OS{}, clock.Real{}, zap.NewNop())
	if err != nil {
		return nil, err
	}
	conns := t.NewClient(nil)
	return &Tool{New(Config{Transport: conns}), conns, t}, nil
}

// OpenTool returns a tool with the settings of ToolKeys. It signs with the broker's inner
// credentials, if there are any, and otherwise with auth.ToolCredentials. broker may be nil.
func OpenTool(getenv func(string) string, broker *conf.Broker, nameServers ...string) (*Tool, error) {
	keys, err := ToolKeys(getenv, broker)
	var credentials auth.Credentials
	if err == nil && broker != nil {
		credentials, err = auth.ParseCredentials(broker.InnerClientAuthenticationCredentials)
	}
	if err == nil && credentials.AccessKey == "" {
		credentials, err = auth.ToolCredentials(getenv)
	}
	if err != nil {
		return nil, err
	}
	t, err := Connect(keys)
	if err == nil {
		t.Credentials, t.NameServers = credentials, nameServers
	}
	return t, err
}

// Dial opens a connection with the tool's settings, for a caller that writes its own frames.
func (t *Tool) Dial(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(t.Timeout, DefaultTimeout))
	defer cancel()
	return t.tls.DialPeer(ctx, addr, false)
}

// Close ends the connections, except those of Dial.
func (t *Tool) Close() { t.Conns.Close() }
