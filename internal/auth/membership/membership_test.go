package membership

import (
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
)

const sample = "0123456789abcdef0123456789abcdef"

func TestSecretFiles(t *testing.T) {
	// Releases must derive the same keys, or they could not run in one cluster.
	const relayKey = "0114cbb9fcce6975a2b01e3c9586370cee44189b6e953e173fd4b1b6c8f4bbf8"
	for _, text := range []string{
		sample, "\ufeff" + sample + "\r\n", "# clé\r\r \t" + sample + " \r", check.UTF16(sample + "\r\n"),
		"\ufeff# Two files were joined.\n\ufeff" + sample,
	} {
		got, err := ParseSecrets([]byte(text))
		if err != nil || len(got) != 1 || hex.EncodeToString(got[0].relayKey) != relayKey {
			t.Errorf("%q: %d secrets, %v", text, len(got), err)
		}
	}
	for _, text := range []string{
		"", "#" + sample, sample[:31], sample + " # new", "\xff\xfe" + sample, sample + "\x00",
		strings.Repeat(sample+"\n", maxSecrets+1),
	} {
		if _, err := ParseSecrets([]byte(text)); err == nil || strings.Contains(err.Error(), sample[:8]) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample + "\n# comment")
	f.Add("10.0.0.0/8, ::ffff:10.0.0.1;fe80::1%eth0")
	f.Fuzz(func(t *testing.T, text string) {
		if secrets, err := ParseSecrets([]byte(text)); (err == nil) == (len(secrets) == 0) {
			t.Errorf("%d secrets, %v", len(secrets), err)
		}
		networks, _ := ParseNetworks(text)
		for _, n := range networks {
			if !n.IsValid() {
				t.Errorf("invalid network %v", n)
			}
		}
	})
}

func TestExposures(t *testing.T) {
	for key, value := range map[string]string{
		"authenticationEnabled": "false", "authorizationEnabled": "false",
		"clusterAuthMode": "permissive", "tls.server.mode": "permissive", "enableJavaReplication": "true",
		"authLogOnly": "true",
	} {
		config := map[string]string{
			"authenticationEnabled": "true", "authorizationEnabled": "true", "clusterSecretFile": "file",
			"tls.server.mode": "enforcing",
		}
		config[key] = value
		if open := Exposures(config, format.Current); len(open) != 1 || !strings.Contains(open[0], key) {
			t.Errorf("%s=%s: %q", key, value, open)
		}
	}
}

func TestUsersStandInForASecretOnlyIfTheBrokerRefusesStrangers(t *testing.T) {
	for _, c := range []struct {
		key, value string
		level      format.Level
		remedy     string
	}{
		{"aclEnable", "true", format.Level8, ""},
		{"aclEnable", "false", format.Level8, "set clusterSecretFile"},
		{"authLogOnly", "true", format.Level8, "set clusterSecretFile"},
		{"clusterAuthMode", "permissive", format.Level8, "set clusterAuthMode=enforcing"},
		{"enableJavaReplication", "true", format.Level8, "remove enableJavaReplication"},
		{"aclEnable", "true", format.Level7, "run castor upgrade finish"},
		{"clusterSecretFile", "file", format.Level7, ""},
	} {
		config := map[string]string{"aclEnable": "true"}
		config[c.key] = c.value
		open := strings.Join(Exposures(config, c.level), "; ")
		_, rest, _ := strings.Cut(open, "anyone can act as a server of this cluster (")
		remedy, _, _ := strings.Cut(rest, ")")
		check.Equal(t, fmt.Sprint(c), remedy, c.remedy)
	}
}
