package auth

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// filesOf returns a disk with paths and texts, which are given in turn.
func filesOf(t *testing.T, pairs ...string) *vfs.Mem {
	disk := vfs.NewMem(clock.Real{})
	for i := 0; i < len(pairs); i += 2 {
		check.NoError(t, disk.MkdirAll(filepath.Dir(pairs[i])))
		check.NoError(t, disk.WriteFileAtomic(pairs[i], []byte(pairs[i+1])))
	}
	return disk
}

func account(name string) string { return "accounts: [{accessKey: " + name + ", secretKey: pw}]" }

func names(f *Files) (list []string) {
	for _, u := range f.Users() {
		list = append(list, u.Name)
	}
	return list
}

func TestWhichFilesAreRead(t *testing.T) {
	const dir = "/home/conf/acl/"
	deep := dir + strings.Repeat("d/", maxFileDepth-1)
	disk := filesOf(t, "/home/main", account("main"), "/main", account("absolute"), "/only", account("only"),
		dir+"b.yml", account("b"), dir+"c.yaml", account("a"), deep+"d.yml", account("deep"), dir+"z.yml", "",
		dir+".old.yml", account("hidden"), dir+"tools.yml", "accessKey: x", dir+"notes.txt", "text")
	for path, want := range map[string]string{
		"main": "[a b deep main]", "/main": "[a b deep main]", "/only": "[a b deep only]", "only": "[a b deep]",
	} {
		expectPrinted(t, names(check.Must(OpenFiles(disk, "/home", path))), want)
	}
	for _, op := range []vfs.Op{vfs.OpStat, vfs.OpReadDir, vfs.OpReadFile} {
		disk.Inject(func(got vfs.Op, path string, _, _ int64) error {
			if got == op && strings.HasPrefix(path, dir) {
				return fs.ErrPermission
			}
			return nil
		})
		_, err := OpenFiles(disk, "/home", "main")
		expectError(t, err, "permission denied")
	}
	_, err := OpenFiles(filesOf(t, deep+"d/d.yml", account("a")), "/home", "main")
	expectError(t, err, "more than 8 directories deep")
	_, err = OpenFiles(filesOf(t, "/home/main", "# nothing"), "/home", "main")
	check.Equal(t, "an empty file is none", errors.Is(err, ErrNoFiles), true)
}

// sizedFS reports a size for every file.
type sizedFS struct {
	vfs.FS
	size int64
}

type sizedInfo struct {
	fs.FileInfo
	size int64
}

func (i sizedInfo) Size() int64 { return i.size }

func (s sizedFS) Stat(path string) (fs.FileInfo, error) {
	info, err := s.FS.Stat(path)
	return sizedInfo{info, s.size}, err
}

func TestFileSizeIsLimited(t *testing.T) {
	for size, want := range map[int64]string{16 << 20: "", 16<<20 + 1: "not a regular file of at most"} {
		_, err := OpenFiles(sizedFS{filesOf(t, "/home/main", account("a")), size}, "/home", "main")
		expectError(t, err, want)
	}
}

func TestFirstAccountOfANameCounts(t *testing.T) {
	f := check.Must(OpenFiles(filesOf(t, "/home/main", `accounts:
- {accessKey: app, secretKey: first, whiteRemoteAddress: '*'}
- {accessKey: app, secretKey: second, admin: true}
- {accessKey: z, secretKey: pw, admin: true}
- {accessKey: a, secretKey: pw, admin: true}`), "/home", "main"))
	u := f.User("app")
	check.Equal(t, "credentials", u.Credentials(), Credentials{"app", "first"})
	check.Equal(t, "admin", f.Admin().Name, "z")
	check.Equal(t, "file", u.File()+u.Migrated().File(), "/home/main")
	check.Equal(t, "white list after migration", u.Migrated().addresses.contains(local), false)

	var none *Files
	check.Equal(t, "no files", none.User("app") == nil && none.Admin() == nil && none.Users() == nil, true)
	check.Equal(t, "no files are broken", none.Broken(), false)
}

func TestFilesThatRocketMQToleratesAreReadWithAWarning(t *testing.T) {
	const text = "accounts:\n- accessKey: a\n  secretKey: old\n  admin: true\n  secretKey: '0123'\n  admin: 'false'\n" +
		"  topicPerms: [T=PUB | SUB]\n"
	core, logs := observer.New(zap.WarnLevel)
	c := check.Must(NewChecker(Options{
		Config: conf.Auth{AclEnable: true, AclFilePath: "main"}, FS: filesOf(t, "/home/main", text), Home: "/home",
		Log: zap.New(core), Clock: clock.Real{},
	}))
	u := c.Files.User("a")
	check.Equal(t, "the account", fmt.Sprint(u.Credentials().SecretKey, " ", u.admin), "0123 false")
	check.Equal(t, "warnings", fmt.Sprint(logs.All()[0].ContextMap()["places"]),
		"[/home/main:5: the repeated key replaces the one in line 3 /home/main:6: the value of admin is in quotes "+
			"/home/main:6: the repeated key replaces the one in line 4]")
}

func TestBadFilesNameTheCause(t *testing.T) {
	const head = "accounts: [{accessKey: a, secretKey: pw}, {accessKey: b, secretKey: pw, "
	for text, want := range map[string]string{
		"globalWhiteRemoteAddresses: [host]": `/home/main: globalWhiteRemoteAddresses: "host"`,
		"accounts: [{secretKey: pw}]":        "account 1: a username has",
		head + "whiteRemoteAddress: host}]":  "account 2: whiteRemoteAddress: ",
		head + "defaultTopicPerm: ALL}]":     `the permission "ALL"`,
		head + "remark: billing}]":           "remark not found in the keys of an account",
		head + "admin: true, accessKey: c}]": `"accessKey" already defined`,
		head + "groupPerms: [G]}]":           `"G": the permission ""`,
		head + "topicPerms: ['=PUB']}]":      "is not name=PERMISSION",
		account("a") + "\n---\n[":            "more than one YAML document",
		account("a") + "\n---\n":             "",
	} {
		_, err := OpenFiles(filesOf(t, "/home/main", text), "/home", "main")
		expectError(t, err, want)
	}
}

func TestReloadWaitsForAStableTextAndKeepsGoodRules(t *testing.T) {
	disk := filesOf(t, aclPath, account("a"))
	f := check.Must(OpenFiles(disk, "/", aclPath))
	for _, step := range []struct {
		text            string
		changed, broken bool
		err, users      string
	}{
		{text: account("a"), users: "[a]"},
		{text: account("b"), users: "[a]"},
		{text: account("c"), users: "[a]"},
		{text: account("c"), changed: true, users: "[c]"},
		{text: account("c"), users: "[c]"},
		{text: "[", users: "[c]"},
		{text: "[", broken: true, err: aclPath, users: "[c]"},
		{text: "[", broken: true, users: "[c]"},
		{text: account("d"), broken: true, users: "[c]"},
		{text: account("d"), changed: true, users: "[d]"},
	} {
		check.NoError(t, disk.WriteFileAtomic(aclPath, []byte(step.text)))
		changed, err := f.Reload()
		expectError(t, err, step.err)
		check.Equal(t, "changed", changed, step.changed)
		check.Equal(t, "broken", f.Broken(), step.broken)
		expectPrinted(t, names(f), step.users)
	}
}

func TestWatchFiles(t *testing.T) {
	newFixture(t, both).WatchFiles(t.Context(), nil) // It returns at once.

	f := newFixture(t, withFiles)
	ctx, cancel := context.WithCancel(t.Context())
	var watcher sync.WaitGroup
	var changes atomic.Int32
	watcher.Go(func() { f.WatchFiles(ctx, func() { changes.Add(1) }) })
	const sample = "accounts: [{accessKey: a, secretKey: 12345678}]"
	for _, step := range [][2]string{{"[", "are broken"}, {sample, "samples"}} {
		check.NoError(t, f.fs.WriteFileAtomic(aclPath, []byte(step[0])))
		check.Eventually(t, "the log has "+step[1], func() bool {
			f.clock.Advance(reloadInterval)
			return f.logged(step[1]) == 1
		})
	}
	cancel()
	watcher.Wait()
	check.Equal(t, "changes", changes.Load(), 1)
}

func TestParseCredentials(t *testing.T) {
	for text, want := range map[string]Credentials{
		`{"accessKey":"a","secretKey":"s"}`: {"a", "s"}, `{"username":"a","password":"s"}`: {"a", "s"},
		`{"username":"a"}`: {}, `{"password":"s"}`: {}, `{"username":"a","password":"s",`: {}, "": {},
	} {
		got, err := ParseCredentials(text)
		check.Equal(t, text, got, want)
		check.Equal(t, text+" is refused", err != nil, text != "" && want == Credentials{})
		check.Equal(t, "printed", got.String(), want.AccessKey)
	}
}

func TestToolCredentials(t *testing.T) {
	const file = "accessKey: f\nsecretKey: s\nother: 1"
	for _, c := range []struct {
		access, secret, file string
		want                 Credentials
		err                  string
	}{
		{},
		{access: "e", secret: "s", file: file, want: Credentials{"e", "s"}},
		{access: "e", file: file, err: "set both"},
		{secret: "s", err: "set both"},
		{file: file, want: Credentials{"f", "s"}},
		{file: "accessKey: f", err: "tools.yml: secretKey is missing"},
		{file: "accessKey:\nsecretKey: s", err: "tools.yml: accessKey is missing"},
		{file: "access_key: f\nSecretKey: s", err: `"access_key" has no effect (did you mean "accessKey"?)`},
		{file: "accessKey:\nsecretKey:\nother: 1"},
		{file: "# nothing"},
		{file: "[", err: "tools.yml: yaml"},
	} {
		home := t.TempDir()
		if c.file != "" {
			check.NoError(t, os.Mkdir(filepath.Join(home, "conf"), 0o700))
			check.NoError(t, os.WriteFile(filepath.Join(home, "conf", "tools.yml"), []byte(c.file), 0o600))
		}
		env := map[string]string{
			"ROCKETMQ_ACCESS_KEY": c.access, "ROCKETMQ_SECRET_KEY": c.secret, "ROCKETMQ_HOME": home,
		}
		got, err := ToolCredentials(func(name string) string { return env[name] })
		expectError(t, err, c.err)
		check.Equal(t, "credentials", got, c.want)
		if _, err := InstalledCredentials(home); (err != nil) != (c.file == "[") {
			t.Errorf("%q gives a server the error %v", c.file, err)
		}
		warned := strings.Contains(fmt.Sprint(ToolWarnings(func(name string) string { return env[name] })), `"other"`)
		check.Equal(t, "a warning for "+c.file, warned, c.access == "" && strings.Contains(c.file, "other"))
	}
	check.Equal(t, "default home", vfs.Home(""), filepath.Dir(filepath.Dir(check.Must(os.Executable()))))
}
