package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

var doubtfulLines = map[string]string{
	`secretKey="hunter"`: "quotes are part", "secretKey=hunter # mine": "comment is part",
	`secretKey=hunter\2`: "write two", "accessKey=a # mine": "comment is part",
	"clusterSecretFile=$HOME/s": "placeholder", "tls.enable=ture": "want true or false",
	`secretKey=hun#ter$\\2`: "", `secretKey=\u0022hunter\u0022`: "", "namesrvAddr=a:1": "", "tls.enable=TRUE": "",
}

func TestProfileWarnsOfValuesThatAreMisread(t *testing.T) {
	path := filepath.Join(t.TempDir(), "profile")
	env := map[string]string{ProfileVariable: path}
	for line, want := range doubtfulLines {
		check.NoError(t, os.WriteFile(path, []byte("namesrvAddr=a:1\r\n"+line), 0o600))
		_, doubts, err := Profile(func(name string) string { return env[name] }, nil)
		check.NoError(t, err)
		got := fmt.Sprint(doubts)
		named := strings.Contains(got, path+":2: ") && strings.Contains(got, want) && !strings.Contains(got, "hunter")
		if want == "" && len(doubts) > 0 || want != "" && !named {
			t.Errorf("%s: got %s, want %q", line, got, want)
		}
	}
}

func FuzzParseSettings(f *testing.F) {
	for line := range doubtfulLines {
		f.Add("a=\\\r\n b\r\r\n" + line)
	}
	f.Fuzz(func(_ *testing.T, text string) {
		settings, _, _ := ParseSettings("f", []byte(text))
		for _, s := range settings {
			_ = s.Doubt()
		}
	})
}

func TestLastValueInAProfileCounts(t *testing.T) {
	path := filepath.Join(t.TempDir(), "profile")
	check.NoError(t, os.WriteFile(path, []byte("namesrvAddr=a:1\nnamesrvAddr=b:1\nnamesrvAddr=a:1\n"+
		"accessKey=u\naccessKey=v"), 0o600))
	env := map[string]string{ProfileVariable: path}
	got, doubts, err := Profile(func(name string) string { return env[name] }, nil)
	check.NoError(t, err)
	check.Equal(t, "the variables", fmt.Sprint(got), "map[NAMESRV_ADDR:a:1 ROCKETMQ_ACCESS_KEY:v]")
	check.Equal(t, "the warnings", len(doubts), 3)
	check.Equal(t, "the last one", doubts[2].Error(), path+`:5: "accessKey": the setting is also in line 4; remove one`)
}
