package handover

import (
	"fmt"
	"testing"
)

func TestAGroupMustKeepTheTLSProtectionOfItsSource(t *testing.T) {
	for key, value := range map[string]string{
		"tls.server.mode": "enforcing", "tls.server.need.client.auth": "require",
	} {
		f := Fitness{Configs: map[string]map[string]string{"old": {key: value}}}
		expect(t, fmt.Sprint(f.Check("new", "old")), "set "+key)
	}
}
