package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// A proxy that read the files would let in accounts that its broker does not know.
func TestLocalProxyIgnoresTheACLFilesThatItsBrokerIgnores(t *testing.T) {
	write := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		return check.Must(path, os.WriteFile(path, []byte(text), 0o600))
	}
	for keys, readsFiles := range map[string]bool{
		"brokerName=b":                               true,
		"authenticationEnabled=true":                 false,
		"authenticationEnabled=true\naclEnable=true": true,
		"authenticationEnabled=true\naclEnable=true\nmigrateAuthFromV1Enabled=true": false,
	} {
		proxy := proxyFlags{file: write(`{"enableACL": true}`)}
		d := &daemon{flags: &serverFlags{file: write(keys), enableProxy: true, proxy: proxy}}
		_, _, err := loadBroker(d)
		check.NoError(t, err)
		check.Equal(t, keys, d.proxy.AclEnable && !d.proxy.MigrateAuthFromV1Enabled, readsFiles)
	}
}
