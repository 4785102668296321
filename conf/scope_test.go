package conf

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
)

func TestEveryKeyOfABrokerHasAScope(t *testing.T) {
	for _, k := range Keys(&Broker{}) {
		local := IsSecret(k.Name) || strings.Contains(k.Name, "Path") || k.form == "host" || k.form == "addrs"
		if k.Scope != ProcessScope && (k.Scope != GroupScope || local) {
			t.Errorf(`%s has the scope %q: want scope:"group" if it changes what clients get, else scope:"process"`,
				k.Name, k.Scope)
		}
	}
}

func TestGroupValuesKeepTheDefaultOfDLedger(t *testing.T) {
	b, _, err := Load[Broker]("", map[string]string{
		"enableDLegerCommitLog": "true", "dLegerPeers": "n0-a:1;n1-b:1;n2-c:1", "dLegerSelfId": "n0",
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for value, want := range map[string]int{b.GroupValues()[allAckKey]: 2, "true": 0, "false": 2} {
		next, err := b.With(map[string]string{allAckKey: value})
		if err != nil || next.Copies(true) != want || next.GroupValues()[allAckKey] != value {
			t.Errorf("%q: %v, or not %d copies", value, err, want)
		}
	}
}

func TestTextShowsWhatIsAlwaysOn(t *testing.T) {
	if text := string(Text(Default[Broker]())); !strings.Contains(text, "\nenableLmq=true\n") {
		t.Error("enableLmq is not shown as true")
	}
}

// mounted is a file system on which a file cannot be replaced, and perhaps not be written.
type mounted struct {
	vfs.OS
	replace, open error
}

func (m mounted) WriteFileAtomic(string, []byte) error { return m.replace }

func (m mounted) Open(path string) (vfs.File, error) {
	if m.open != nil {
		return nil, m.open
	}
	return m.OS.Open(path)
}

func TestEditorWithAFileThatCannotBeReplaced(t *testing.T) {
	const before, after = "# mine\ndeleteFileBatchMax=1000\n", "# mine\ndeleteFileBatchMax=4\n"
	for name, tt := range map[string]struct {
		files  mounted
		file   string
		remark bool
		err    error
	}{
		"mount point":      {mounted{replace: syscall.EBUSY}, after, false, nil},
		"read-only folder": {mounted{replace: syscall.EACCES}, after, false, nil},
		"read-only mount":  {mounted{replace: syscall.EBUSY, open: syscall.EROFS}, before, true, nil},
		"another's file":   {mounted{replace: syscall.EACCES, open: syscall.EACCES}, before, true, nil},
		"full disk":        {mounted{replace: syscall.ENOSPC}, before, false, ErrNotSaved},
	} {
		b := Default[Broker]()
		b.BrokerIP1, b.BrokerConfigPath = "127.0.0.1", filepath.Join(t.TempDir(), "broker.conf")
		if err := os.WriteFile(b.BrokerConfigPath, []byte(before), 0o600); err != nil {
			t.Fatal(err)
		}
		e := Editor[Broker, *Broker]{Current: new(atomic.Pointer[Broker]), Files: tt.files}
		e.Current.Store(b)
		outcome, err := e.Update([]byte("deleteFileBatchMax=4"))
		file, _ := os.ReadFile(b.BrokerConfigPath)
		applied := e.Current.Load().DeleteFileBatchMax == 4
		if !errors.Is(err, tt.err) || string(file) != tt.file || applied != (err == nil) ||
			strings.Contains(outcome.Remark(), "will not outlast a restart") != tt.remark {
			t.Errorf("%s: %v, remark %q, file %q", name, err, outcome.Remark(), file)
		}
		if _, err := e.Update([]byte("haListenPort=1")); (err == nil) != (tt.file == after) {
			t.Errorf("%s: a key that needs a restart: %v", name, err)
		}
	}
}
