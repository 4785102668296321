package conf

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestProxyKeysOfEarlierVersions(t *testing.T) {
	for text, want := range map[string]string{
		`{"enableACL": true}`:                                "true  [enableACL]",
		`{"enableACL": false}`:                               "false  []",
		`{"enableACL": true, "authenticationEnabled": true}`: "false  [enableACL]",
		`{"metricCollectorMode": "proxy"}`:                   "false  [metricCollectorMode]",
		`{"metricCollectorMode": "off"}`:                     "false  []",
		`{"nameSrvAddr": "a:1"}`:                             "false a:1 [nameSrvAddr]",
		`{"nameSrvAddr": "a:1", "namesrvAddr": "b:1"}`:       "false b:1 [nameSrvAddr]",
	} {
		p, reported := loadTolerant[Proxy](t, text)
		check.Equal(t, text, fmt.Sprintf("%t %s %v", p.AclEnable, p.NamesrvAddr, reported), want)
	}
}

func TestKeysOfApachesProxyAreNotUnknown(t *testing.T) {
	for key, want := range map[string]Kind{
		"useDelayLevel": NotSupported, "localServeAddr": NotSupported, "grpcThreadPoolNums": NotSupported,
		"grpcClientProducerMaxAttempts": NotSupported, "myThreadPool": Unknown,
	} {
		path := filepath.Join(t.TempDir(), "rmq-proxy.json")
		check.NoError(t, os.WriteFile(path, fmt.Appendf(nil, `{%q: "1"}`, key), 0o600))
		_, report, err := Load[Proxy](path, nil, nil)
		check.NoError(t, err)
		check.Equal(t, key, report.Findings[0].Kind, want)
	}
}

func TestProxyFileInLatin1IsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "rmq-proxy.json")
	check.NoError(t, os.WriteFile(path, []byte("{\"rocketMQClusterName\": \"Gr\xf6\xdfe\"}"), 0o600))
	_, _, err := Load[Proxy](path, nil, nil)
	check.Equal(t, "the error", fmt.Sprint(err), "configuration file: "+path+" is not UTF-8; save it so")
}
