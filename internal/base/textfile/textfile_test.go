package textfile

import (
	"errors"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

func TestDecode(t *testing.T) {
	for data, want := range map[string]string{
		"": "", "a\r\n": "a\r\n", "\uFEFFé": "é", "\xe9": "\xe9", "\xff": "\xff", "\uFEFF": "",
		"\xff\xfea\x00-N": "a中", "\xfe\xff\x00aN-": "a中",
	} {
		if got, err := Decode([]byte(data)); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v, want %q", data, got, err, want)
		}
	}
	for _, data := range []string{"a\x00b\x00", "\xff\xfe\x00\x00a\x00\x00\x00"} {
		if _, err := Decode([]byte(data)); !errors.Is(err, ErrNotText) {
			t.Errorf("%q: got %v", data, err)
		}
	}
}

func TestReadRefusesAFileWithoutEnd(t *testing.T) {
	if _, err := Read("/dev/zero"); err == nil || !strings.Contains(err.Error(), "larger than 128 MiB") {
		t.Errorf("got %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add("a中😀\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		if _, _ = Decode([]byte(text)); !utf8.ValidString(text) || strings.Contains(text, "\x00") {
			return
		}
		wide := []byte{0xFF, 0xFE}
		for _, unit := range utf16.Encode([]rune(text)) {
			wide = append(wide, byte(unit), byte(unit>>8))
		}
		for _, data := range [][]byte{wide, []byte("\uFEFF" + text)} {
			if got, err := Decode(data); err != nil || string(got) != text {
				t.Errorf("%q: got %q, %v", data, got, err)
			}
		}
	})
}
