package broker

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/backup"
	"github.com/castor-mq/castor/store/state"
)

// startAdopted restores the backup of a broker for a file with some keys, and starts a broker with
// them.
func startAdopted(t *testing.T, from *testBroker, identity string, keys map[string]string) *testBroker {
	id := check.Must(from.backups.Begin(backup.Manifest{}))
	var file bytes.Buffer
	for n := 1; n > 0; {
		n, _ = file.Write(check.Must(from.backups.Read(id, int64(file.Len()))))
	}
	from.backups.End(id, true)
	keys = maps.Clone(keys)
	keys["storePathRootDir"] = t.TempDir()
	all := maps.Clone(from.keys)
	maps.Copy(all, keys)
	cfg, _, err := conf.Load[conf.Broker]("", all, nil)
	check.NoError(t, err)
	r := check.Must(NewRestoration(cfg))
	amend := func(tables *state.Tables) ([][]byte, error) { return r.Adopt(tables, identity) }
	check.Must(backup.Restore(&file, r.Store, zap.NewNop(), nil, backup.Hooks{Amend: amend}))
	return startBroker(t, keys)
}

func usersKeys(keyPath, password string) map[string]string {
	return map[string]string{
		"authKeyPath":                          keyPath,
		"initAuthenticationUser":               fmt.Sprintf(`{"username":"admin","password":"admin-%s"}`, password),
		"innerClientAuthenticationCredentials": fmt.Sprintf(`{"accessKey":"inner","secretKey":"inner-%s"}`, password),
	}
}

func TestARestoredStoreTakesTheUsersAndTheIdentityOfItsFile(t *testing.T) {
	t.Parallel()
	keyPath := filepath.Join(t.TempDir(), "auth.key")
	check.NoError(t, os.WriteFile(keyPath, bytes.Repeat([]byte("k"), 32), 0o600))
	old := startBroker(t, usersKeys(keyPath, "first"))
	old.until("the users are stored", func() bool { return old.access.Password("inner") != "" })
	old.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
	check.NoError(t, old.store.Propose(nil, state.ProcessPut("proxy mq0", "{}")))
	old.until("the proxy is known", func() bool { return len(old.store.State.Processes()) == 1 })
	original := old.derived.definitions
	describe := func(b *testBroker) string {
		return fmt.Sprintln(b.access.Password("admin"), b.access.Password("inner"),
			b.derived.definitions.HasIdentity(original.Identity()))
	}

	own := startAdopted(t, old, "", usersKeys(keyPath, "second"))
	check.Equal(t, "the cluster itself", describe(own), "admin-first inner-second true\n")

	drill := startAdopted(t, old, "drill", usersKeys(keyPath, "third"))
	check.Equal(t, "a copy", describe(drill), "admin-third inner-third false\n")
	check.Equal(t, "its identity", drill.derived.definitions.Identity(), "#drill")
	check.Equal(t, "its proxies", len(drill.store.State.Processes()), 0)
	for _, n := range original.All() {
		for _, e := range n.Entries {
			copied := drill.derived.definitions.Family(n.ID).Get(e.Part)
			check.Equal(t, n.Name+" is copied", copied.Generation == e.Generation, !n.IsClusterID())
			check.Equal(t, n.Name+" has a common write", e.Decided() && copied.Stamp == e.Stamp, false)
		}
	}

	again := startAdopted(t, drill, "drill", usersKeys(keyPath, "fourth"))
	check.Equal(t, "the copy from its own backup", describe(again), "admin-third inner-fourth false\n")
}

// describeFolder lists the files of a folder with their times, and the times of its folders.
func describeFolder(t *testing.T, dir string) (text string) {
	check.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil {
			text += fmt.Sprintln(path, check.Must(entry.Info()).ModTime())
		}
		return err
	}))
	return text
}

func TestACopyOnlyReadsColdStorage(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	old := startColdStoreBroker(t, "coldStorePath", folder)
	old.fill(0, "a b")
	old.awaitColdOnly(old.sealSegment())
	root := restoredStore(t, old.testBroker, func() {})
	old.stop()
	before := describeFolder(t, folder)

	b := startColdStoreBroker(t, "coldStorePath", folder, "storePathRootDir", root, "coldStoreReadOnly", "true")
	b.awaitPulled("a b")
	b.sealSegment()
	b.client.ok(code.TakeOverColdObjects, nil, nil)
	b.client.ok(code.UpdateBrokerConfig, nil, "coldStoreDeleteAll=true")
	b.until("the objects are garbage", func() bool { return len(b.store.ColdStatus().Catalog.Garbage) > 0 })
	b.stop()
	check.Equal(t, "cold storage", describeFolder(t, folder), before)
	check.Equal(t, "errors", b.logs.FilterLevelExact(zap.ErrorLevel).FilterMessageSnippet("cold storage").Len(), 0)
}
