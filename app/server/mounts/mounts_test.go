package mounts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// machine has real folders below root, and pretends that some are mount points.
type machine struct {
	t       *testing.T
	root    string
	mounted []string // The deepest comes first.
	source  string
	folders []string
}

func newMachine(t *testing.T, mounted ...string) *machine {
	return &machine{t: t, root: t.TempDir(), mounted: mounted, folders: []string{"home", "spare"}}
}

func (m *machine) path(name string) string { return filepath.Join(m.root, name) }

func (m *machine) write(name, text string) {
	check.NoError(m.t, os.MkdirAll(filepath.Dir(m.path(name)), 0o700))
	check.NoError(m.t, os.WriteFile(m.path(name), []byte(text), 0o600))
}

func (m *machine) notes() []string { return check.Must(filepath.Glob(m.path("*/*%2F*/*"))) }

// start guards the folder mnt/disk/store.
func (m *machine) start() (warnings int, _ error) {
	core, logs := observer.New(zap.WarnLevel)
	g := guard{log: zap.New(core), locate: func(path string) place {
		p := place{Source: m.source}
		for _, at := range m.mounted {
			if vfs.Within(m.path(at), path) {
				p.Mounts = append(p.Mounts, m.path(at))
			}
		}
		p.Mounts = append(p.Mounts, "/")
		return p
	}}
	for _, folder := range m.folders {
		g.folders = append(g.folders, m.path(folder))
	}
	err := g.run(m.path("mnt/disk/store/witness"))
	return logs.Len(), err
}

func (m *machine) starts(wantWarnings int) {
	m.t.Helper()
	warnings, err := m.start()
	check.NoError(m.t, err)
	check.Equal(m.t, "warnings", warnings, wantWarnings)
}

func TestOnlyAnAbsentMountStopsAnEmptyStart(t *testing.T) {
	for name, c := range map[string]struct {
		before, after string
		refused       bool
	}{
		"a deleted store or a new disk": {"mnt/disk", "mnt/disk", false},
		"a missing disk":                {"mnt/disk", "", true},
		"the inner of two is missing":   {"mnt/disk mnt", "mnt", true},
		"both are missing":              {"mnt/disk mnt", "", true},
		"a new disk further up":         {"mnt/disk", "mnt", false},
		"a new disk further down":       {"mnt/disk", "mnt/disk/store", false},
		"a first disk":                  {"", "mnt/disk", false},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t, strings.Fields(c.before)...)
			m.starts(0)
			m.mounted = strings.Fields(c.after)
			for range 2 {
				_, err := m.start()
				check.Equal(t, fmt.Sprint(err), err != nil, c.refused)
				check.Equal(t, "notes", len(m.notes()), 1)
			}
		})
	}
}

func TestRefusalNamesItsCauseAndARemedyThatWorks(t *testing.T) {
	m := newMachine(t, "mnt/disk")
	m.starts(0)
	m.mounted = nil
	_, err := m.start()
	cause, remedy, _ := strings.Cut(fmt.Sprint(err), ", run ")
	check.Equal(t, cause, strings.Contains(cause, "is not mounted at "+m.path("mnt/disk")+","), true)
	check.NoError(t, exec.Command("sh", "-c", strings.Trim(remedy, "`")).Run())
	m.starts(0)
	check.Equal(t, "notes of the system's disk", len(m.notes()), 0)
}

func TestStoreThatWasMovedOffItsDiskStarts(t *testing.T) {
	m := newMachine(t, "mnt/disk")
	m.starts(0)
	m.mounted = nil
	m.write("mnt/disk/store/witness", "")
	m.starts(1)
	m.starts(0)
}

func TestNoteAvoidsFoldersThatAreUnusableOrOnTheDisk(t *testing.T) {
	m := newMachine(t, "mnt/disk")
	m.write("home", "no folder")
	m.folders = []string{"mnt/disk/home", "home"}
	m.starts(1)
	m.folders = append(m.folders, "spare")
	m.starts(0)
	check.Equal(t, "notes", len(m.notes()), 1)
	m.mounted = nil
	_, err := m.start()
	check.Equal(t, "refused", err != nil, true)
}

func TestDamagedNoteIsReplaced(t *testing.T) {
	m := newMachine(t, "mnt/disk")
	m.starts(0)
	for _, text := range []string{"", "{}"} {
		check.NoError(t, os.WriteFile(m.notes()[0], []byte(text), 0o600))
		m.starts(1)
		m.starts(0)
	}
}

func TestContainerNoticesThatItsHostLacksTheDisk(t *testing.T) {
	for sources, refused := range map[[2]string]bool{
		{"/store", "/store"}: false, {"/store", "/data/store"}: true, {"/", "/data"}: true,
		{"/data/store", "/store"}: false, {"/store", "/another"}: false, {"", "/data"}: false,
	} {
		m := newMachine(t, "mnt/disk")
		m.source = sources[0]
		m.starts(0)
		m.source = sources[1]
		_, err := m.start()
		check.Equal(t, fmt.Sprint(sources), err != nil, refused)
	}
	const table = "1 0 8:1 /old /a\\040b rw - ext4 /dev/sda1 rw\n2 1 8:2 /store /a\\040b rw - ext4 /dev/sda2 rw\n"
	check.Equal(t, "the source", sourceOf(table, "/a b"), "/store")
}

func TestLocateFindsTheMountOfAMissingFolderBehindALink(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link")
	check.NoError(t, os.Symlink("/dev", link))
	check.Equal(t, "mounts", fmt.Sprint(locate(filepath.Join(link, "no/folder")).Mounts), "[/dev /]")
}

func TestTemporaryStoreLeavesNoNote(t *testing.T) {
	notes := t.TempDir()
	t.Setenv(Variable, notes)
	check.NoError(t, Guard("/dev/shm/store/witness", zap.NewNop()))
	check.NoError(t, Guard(filepath.Join(t.TempDir(), "witness"), zap.NewNop()))
	check.Equal(t, "notes", len(check.Must(os.ReadDir(notes))), 0)
}
