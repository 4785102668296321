package conf

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestProxyKeysOfEarlierVersions(t *testing.T) {
	for text, want := range map[string]string{
		`{"enableACL": true}`:                                "true  [enableACL]",
		`{"enableACL": false}`:                               "false  []",
		`{"enableACL": true, "authenticationEnabled": true}`: "false  [enableACL]",
		`{"nameSrvAddr": "a:1"}`:                             "false a:1 [nameSrvAddr]",
		`{"nameSrvAddr": "a:1", "namesrvAddr": "b:1"}`:       "false b:1 [nameSrvAddr]",
	} {
		p, reported := loadTolerant[Proxy](t, text)
		check.Equal(t, text, fmt.Sprintf("%t %s %v", p.AclEnable, p.NamesrvAddr, reported), want)
	}
}
