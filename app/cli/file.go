package cli

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/castor-mq/castor/internal/base/textfile"
)

// WriteFile creates a file and its parent directories. It replaces a symbolic link instead of
// following it, because the directory may be writable by other users.
func WriteFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".castor-*")
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Chmod(0o644), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name())
	}
	return err
}

// ReadPassword returns the first line of a source without the blanks around it. Its messages call the
// source path, which is "-" for standard input, and never quote it.
func ReadPassword(source io.Reader, path string, warnf func(format string, args ...any)) (string, error) {
	lines := bufio.NewScanner(textfile.NewReader(source))
	lines.Scan()
	password, rest, _ := strings.Cut(lines.Text(), "\r")
	invisible := func(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }
	switch password = strings.TrimSpace(password); {
	case password == "":
		return "", cmp.Or(lines.Err(), fmt.Errorf("the first line of %s has no password", path))
	case strings.ContainsFunc(password, invisible):
		return "", fmt.Errorf("the password in %s has an invisible character, or is not UTF-8", path)
	case strings.Count(password, `"`) == 2 && password[0] == '"' && strings.HasSuffix(password, `"`):
		warnf("the quotes in %s are part of the password", path)
	}
	for strings.TrimSpace(rest) == "" && path != "-" && lines.Scan() {
		rest = lines.Text()
	}
	if strings.TrimSpace(rest) != "" {
		warnf("%s has several lines, and only the first is the password", path)
	}
	return password, nil
}
