package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

var doubtfulLines = map[string]string{
	`secretKey="hunter"`: "quotes are part", "secretKey=hunter # mine": "comment is part",
	`secretKey=hunter\2`: "write two", "accessKey=a # mine": "comment is part",
	"clusterSecretFile=$HOME/s": "placeholder", "tls.enable=ture": "want true or false",
	`secretKey=hun#ter$\\2`: "", `secretKey=\u0022hunter\u0022`: "", "namesrvAddr=a:1": "", "tls.enable=TRUE": "",
	"namesrvAddr=b:1": "also in line 1",
}

func TestProfileWithAValueThatWouldBeMisreadIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "profile")
	env := map[string]string{ProfileVariable: path}
	for line, want := range doubtfulLines {
		text := "namesrvAddr=a:1\r\n" + line
		if strings.HasPrefix(line, "secretKey") {
			text += "\r\naccessKey=u"
		}
		check.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		_, _, err := Profile(func(name string) string { return env[name] }, nil)
		got := fmt.Sprint(err)
		named := strings.Contains(got, path+":2: ") && strings.Contains(got, want) && !strings.Contains(got, "hunter")
		if want == "" && err != nil || want != "" && !named {
			t.Errorf("%s: got %s, want %q", line, got, want)
		}
	}
}

func FuzzParseSettings(f *testing.F) {
	for line := range doubtfulLines {
		f.Add("a=\\\r\n b\r\r\n" + line)
	}
	f.Fuzz(func(_ *testing.T, text string) {
		settings, _ := ParseSettings("f", []byte(text))
		for _, s := range settings {
			_ = s.Doubt()
		}
	})
}

func TestAWrittenPasswordIsNeverInDoubt(t *testing.T) {
	for _, password := range []string{`"a"`, "'a'", "“a”", "a # b", `a\b`} {
		text := conf.AppendProperty(nil, "secretKey", password)
		s := check.Must(ParseSettings("profile", text))[0]
		check.NoError(t, s.Doubt())
		check.Equal(t, string(text), s.Value, password)
	}
}
