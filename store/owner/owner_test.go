package owner

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTheUserGetsTheStoreAndNothingElse(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	const user = 4321
	t.Chdir(t.TempDir())
	write := func(names ...string) {
		for _, name := range names {
			check.NoError(t, os.MkdirAll(filepath.Dir(name), 0o700))
			check.NoError(t, os.WriteFile(name, nil, 0o600))
		}
	}
	write("home/other", "home/mounted/lost+found/file", "roots/file")
	check.NoError(t, os.Chown("home", user, user))
	check.NoError(t, os.Symlink("../roots", "home/link"))
	giveBack := Keep("home/new/store", "home/mounted", "home/link", "home/unused", "roots/store")
	write("home/new/store/log/0", "home/mounted/0", "roots/store/0")
	check.NoError(t, os.Symlink("../../roots", "home/mounted/link"))
	check.NoError(t, os.Link("roots/file", "home/mounted/hard"))
	check.NoError(t, giveBack())
	for name, want := range map[string]uint32{
		"home/new": user, "home/new/store/log/0": user, "home/mounted": user, "home/mounted/0": user,
		"home/other": 0, "home/mounted/lost+found": 0, "roots": 0, "roots/file": 0, "roots/store/0": 0,
	} {
		check.Equal(t, name, statOf(check.Must(os.Stat(name))).Uid, want)
	}
}
