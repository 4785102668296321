package auth

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// Credentials identify a client. The zero value signs nothing.
type Credentials struct {
	AccessKey string `json:"accessKey,alias=username" yaml:"accessKey"`
	SecretKey string `json:"secretKey,alias=password" yaml:"secretKey"`
}

// String omits the secret.
func (c Credentials) String() string { return c.AccessKey }

// ParseCredentials reads the value of innerClientAuthenticationCredentials or
// initAuthenticationUser, which may be empty. After "file:" it is the path of a file with the JSON. The
// error does not quote the JSON.
func ParseCredentials(text string) (c Credentials, err error) {
	if path, ok := strings.CutPrefix(text, "file:"); ok {
		content, err := textfile.Read(path)
		if err != nil {
			return c, err
		}
		if text = strings.TrimSpace(string(content)); text == "" {
			return c, fmt.Errorf("the credentials file %s is empty", path)
		}
	}
	if text == "" {
		return c, nil
	}
	if fastjson.Unmarshal([]byte(text), &c) != nil || c.AccessKey == "" || c.SecretKey == "" {
		return Credentials{}, errors.New("want a JSON object with accessKey and secretKey, or username and password")
	}
	return c, nil
}

// ToolCredentials returns the credentials of a command-line tool: ROCKETMQ_ACCESS_KEY and
// ROCKETMQ_SECRET_KEY, or else those in conf/tools.yml of the installation, or else none.
func ToolCredentials(getenv func(string) string) (Credentials, error) {
	c := Credentials{getenv("ROCKETMQ_ACCESS_KEY"), getenv("ROCKETMQ_SECRET_KEY")}
	if (c.AccessKey == "") != (c.SecretKey == "") {
		return Credentials{}, errors.New("set both ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY, or neither")
	}
	if c.AccessKey != "" {
		return c, nil
	}
	c, _, err := readToolsFile(getenv("ROCKETMQ_HOME"))
	return c, err
}

// ToolWarnings names the unknown members of conf/tools.yml, if ToolCredentials reads that file.
func ToolWarnings(getenv func(string) string) (warnings []string) {
	if getenv("ROCKETMQ_ACCESS_KEY") == "" {
		_, warnings, _ = readToolsFile(getenv("ROCKETMQ_HOME"))
	}
	return warnings
}

// InstalledCredentials returns the credentials in conf/tools.yml, or none. home may be empty.
// Half of them count as none, so that a server starts with such a file.
func InstalledCredentials(home string) (Credentials, error) {
	c, _, err := readToolsFile(home)
	if errors.Is(err, errMissing) {
		return Credentials{}, nil
	}
	return c, err
}

var errMissing = errors.New("requests cannot be signed")

// readToolsFile fails for a file that is meant to sign requests, but cannot.
func readToolsFile(home string) (_ Credentials, warnings []string, _ error) {
	path := filepath.Join(vfs.Home(home), "conf", "tools.yml")
	text, err := textfile.Read(path)
	var file struct {
		Credentials `yaml:",inline"`
		Unknown     map[string]any `yaml:",inline"`
	}
	if err == nil {
		err = decodeYAML(text, &file, false)
	}
	if err != nil && !errors.Is(err, errEmptyFile) && !errors.Is(err, fs.ErrNotExist) {
		return Credentials{}, nil, fmt.Errorf("credentials in %s: %w", path, err)
	}
	meant := file.AccessKey+file.SecretKey != ""
	hints := ""
	for _, name := range slices.Sorted(maps.Keys(file.Unknown)) {
		if i := strings.IndexAny(name, ":= "); i >= 0 { // A secret may follow.
			name = name[:i]
		}
		hint := nearest.Hint(name, []string{"accessKey", "secretKey"})
		warning := fmt.Sprintf("the unknown member %q has no effect%s", name, hint)
		meant = meant || hint != ""
		hints += "; " + warning
		warnings = append(warnings, path+": "+warning)
	}
	switch {
	case meant && file.AccessKey == "":
		return Credentials{}, nil, fmt.Errorf("credentials in %s: accessKey is missing, so %w%s",
			path, errMissing, hints)
	case meant && file.SecretKey == "":
		return Credentials{}, nil, fmt.Errorf("credentials in %s: secretKey is missing, so %w%s",
			path, errMissing, hints)
	}
	return file.Credentials, warnings, nil
}
