package pemfile

import (
	"strings"
	"testing"
)

func TestCleanRestoresWhatEditorsAndShellsChange(t *testing.T) {
	const block = "-----BEGIN CERTIFICATE-----\nQUJD\n-----END CERTIFICATE-----\n"
	const want = block + block
	unended := strings.TrimSuffix(block, "\n")
	for name, text := range map[string]string{
		"unchanged":         want,
		"CRLF":              strings.ReplaceAll(want, "\n", "\r\n"),
		"CR":                strings.ReplaceAll(want, "\n", "\r"),
		"byte order marks":  "\uFEFF" + block + "\uFEFF" + block,
		"no last line ends": unended + "\uFEFF" + unended,
		"indented":          "  " + strings.ReplaceAll(block+unended, "\n", " \n\t"),
		"UTF-16":            "\xFF\xFE" + strings.Join(strings.Split(want, ""), "\x00") + "\x00",
	} {
		if got := string(Clean([]byte(text))); got != want {
			t.Errorf("%s: got %q", name, got)
		}
	}
	const binary = "\x30\x00\r"
	if got := string(Clean([]byte(binary))); got != binary {
		t.Errorf("binary: got %q", got)
	}
}
