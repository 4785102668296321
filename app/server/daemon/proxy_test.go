package daemon

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func loadLocalProxy(t *testing.T, brokerKeys, proxyKeys string) (*daemon, error) {
	write := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		return check.Must(path, os.WriteFile(path, []byte(text), 0o600))
	}
	proxy := proxyFlags{file: write(proxyKeys)}
	d := &daemon{flags: &serverFlags{file: write(brokerKeys), enableProxy: true, proxy: proxy}}
	_, _, err := loadBroker(d)
	return d, err
}

func TestLocalProxyDropsNoFileOfAuthorities(t *testing.T) {
	for keys, want := range map[string]string{
		`{"tls.server.trustCertPath": "own"}`:        "own",
		`{"tls.server.need.client.auth": "require"}`: "shared",
	} {
		d := check.Must(loadLocalProxy(t, "tls.server.need.client.auth=require\ntls.server.trustCertPath=shared", keys))
		check.Equal(t, keys, d.proxy.TLSServerTrustCertPath, want)
	}
	for _, key := range []string{"tls.client.trustCertPath", "clusterTrustCertPath"} {
		_, err := loadLocalProxy(t, "brokerName=b", `{"`+key+`": "own"}`)
		check.Equal(t, key+" is refused", err != nil, true)
	}
}

// A proxy that read the files would let in accounts that its broker does not know.
func TestLocalProxyIgnoresTheACLFilesThatItsBrokerIgnores(t *testing.T) {
	for keys, readsFiles := range map[string]bool{
		"brokerName=b":                               true,
		"authenticationEnabled=true":                 false,
		"authenticationEnabled=true\naclEnable=true": true,
		"authenticationEnabled=true\naclEnable=true\nmigrateAuthFromV1Enabled=true": false,
	} {
		d := check.Must(loadLocalProxy(t, keys, `{"enableACL": true}`))
		check.Equal(t, keys, d.proxy.AclEnable && !d.proxy.MigrateAuthFromV1Enabled, readsFiles)
	}
}
