package conf

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
)

const editedPath = "/broker.conf"

func newTestEditor() (*Editor[Broker, *Broker], *memFiles) {
	c := Default[Broker]()
	c.BrokerConfigPath, c.TLSServerKeyPassword, c.StorePathRootDir = editedPath, "secret", `/störe\ 1`
	files := &memFiles{files: map[string]string{editedPath: ""}}
	e := &Editor[Broker, *Broker]{Current: new(atomic.Pointer[Broker]), Files: files}
	e.Current.Store(c)
	return e, files
}

func TestEditorAccepts(t *testing.T) {
	for _, tc := range []struct {
		text, saved, remark string
		inForce             bool
	}{
		{"fileReservedTime=1", "fileReservedTime=1\n", "", true},
		{"fileReservedTime=7d", "fileReservedTime=168\n", "", true},
		{"timerMaxDelaySec=2h", "timerMaxDelaySec=7200\n", "", true},
		{"brokerIP1=[fd00::1]", "brokerIP1=fd00::1\n", "", true},
		{"groupAddress=[::1]:1", "groupAddress=[::1]:1\n", "", true},
		{"standbyRoute=TRUE", "standbyRoute=true\n", "standbyRoute: saved, takes effect after a restart", false},
		{"asyncSendEnable=false", "asyncSendEnable=false\n", "asyncSendEnable: no effect in Castor", false},
		{"vipChannelEnabled=false", "", "vipChannelEnabled: unknown key, no effect", false},
		{"mappedFileSizeCommitLog=1g", "", "", false},
	} {
		e, files := newTestEditor()
		before := *e.Current.Load()
		outcome, err := e.Update([]byte(tc.text))
		if err != nil || outcome.Remark() != tc.remark || (*e.Current.Load() != before) != tc.inForce {
			t.Errorf("%s: %+v, %v", tc.text, outcome, err)
		}
		if !strings.Contains(string(e.Text()), tc.saved) {
			t.Errorf("%s does not read back", tc.text)
		}
		if waits := strings.Contains(string(e.Text()), AwaitsRestartKey); waits != (outcome.AfterRestart != nil) {
			t.Errorf("%s: that it waits for a restart is shown as %t", tc.text, waits)
		}
		if outcome, err = e.Update(e.Text()); err != nil || outcome.Remark() != "" || outcome.Applied != nil {
			t.Errorf("%s: sending the configuration back: %+v, %v", tc.text, outcome, err)
		}
		if got := files.files[editedPath]; got != tc.saved {
			t.Errorf("%s: the file holds %q", tc.text, got)
		}
	}
}

func TestEditorRefusesTheWholeUpdate(t *testing.T) {
	for text, want := range map[string]string{
		"fileReservedTme=1":             "did you mean fileReservedTime?",
		"aclEnable=true":                ErrDenied.Error(),
		"authenticationEnabled=true":    ErrDenied.Error(),
		"tls.server.mode=disabled":      "cannot be changed",
		"tls.server.keyPassword=secret": "cannot be changed",
		"storePathRootDir=/":            ErrDenied.Error(),
		"brokerName=other":              "the existing store may depend on it",
		"brokerIP1=host:10911":          "without a port",
		"groupAddress=host":             "want host:port",
		"groupAddress=a:1;b:2":          "want host:port",
	} {
		e, files := newTestEditor()
		before := string(e.Text())
		_, err := e.Update([]byte("traceOn=false\nstandbyRoute=true\n" + text))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
		if string(e.Text()) != before || files.files[editedPath] != "" {
			t.Errorf("%s: a part of the update was made", text)
		}
	}
}

func TestEditorWithdrawsAPendingChange(t *testing.T) {
	e, files := newTestEditor()
	for _, text := range []string{"standbyRoute=true\n", "standbyRoute=false\n"} {
		_, err := e.Update([]byte(text))
		if err != nil || files.files[editedPath] != text || !strings.Contains(string(e.Text()), text) {
			t.Errorf("%q: the file holds %q, %v", text, files.files[editedPath], err)
		}
	}
}

func TestEditorUndoesAnUpdateThatCannotBeSaved(t *testing.T) {
	e, files := newTestEditor()
	files.fail = errors.New("disk full")
	var applied []bool
	e.Apply = func(c *Broker) error { applied = append(applied, c.TraceOn); return nil }
	_, err := e.Update([]byte("traceOn=false"))
	if !errors.Is(err, ErrNotSaved) || !e.Current.Load().TraceOn || !slices.Equal(applied, []bool{false, true}) {
		t.Errorf("applied %v, %v", applied, err)
	}
}

func TestEditFileKeepsTheMode(t *testing.T) {
	for _, mode := range []os.FileMode{0o600, 0o400, 0o664} {
		path := filepath.Join(t.TempDir(), "broker.conf")
		err := errors.Join(os.WriteFile(path, nil, mode), os.Chmod(path, mode),
			EditFile(vfs.OS{}, path, map[string]string{"a": "1"}))
		if err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(path); err != nil || info.Mode() != mode || info.Size() == 0 {
			t.Errorf("mode %v: %+v, %v", mode, info, err)
		}
	}
}
