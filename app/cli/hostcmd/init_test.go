package hostcmd

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// folder is the folder of castor init.
type folder struct {
	*testing.T
	dir    string
	getenv func(string) string
}

func newFolder(t *testing.T) folder { return folder{T: t, dir: filepath.Join(t.TempDir(), "cluster")} }

func (f folder) try(line string) (string, error) {
	var out strings.Builder
	env := cli.Env{Stdout: &out, Stderr: &out, Getenv: f.getenv}
	err := InitCommand(env).Run(f.Context(), append(strings.Fields(line), "-dir", f.dir))
	return out.String(), err
}

func (f folder) init(line string) string {
	f.Helper()
	out, err := f.try(line)
	check.NoError(f, err)
	return out
}

func (f folder) refuses(line, want string) {
	f.Helper()
	if _, err := f.try(line); err == nil || !strings.Contains(err.Error(), want) {
		f.Errorf("%s: got %v, want %q", line, err, want)
	}
}

func (f folder) read(name string) string {
	return string(check.Must(os.ReadFile(filepath.Join(f.dir, name))))
}

func (f folder) has(text string, want ...string) {
	f.Helper()
	for _, w := range want {
		if !strings.Contains(text, w) {
			f.Errorf("no %q in:\n%s", w, text)
		}
	}
}

func TestInitWritesAClosedAndPrivateCluster(t *testing.T) {
	f := newFolder(t)
	f.has(f.init("a b c -address 10.0.0.9 -set fileReservedTime=720"), "10.0.0.9:9876", "10.0.0.9:8081", "ssh c sudo")
	f.has(f.read("b/castor.conf"), "\nhost=b\n", "tls.server.mode=enforcing", "authorizationEnabled=true", "=720")
	f.has(f.read("b/keepalived.conf"), "priority 210", "http://127.0.0.1:5557/readyz", "virtual_router_id 9")
	check.Must(host.ReadFile(filepath.Join(f.dir, "b", settingsFile), ""))
	check.NoError(t, filepath.WalkDir(f.dir, func(path string, entry fs.DirEntry, _ error) error {
		check.Equal(t, path, check.Must(entry.Info()).Mode().Perm()&0o77, 0)
		if entry.Name() == authorityKeyFile && filepath.Dir(path) != f.dir {
			t.Errorf("a host gets %s", path)
		}
		return nil
	}))
	c := &clusterFiles{shared: files{authorityFile: []byte(f.read(authorityFile))}}
	cert, key := []byte(f.read("b/server.pem")), []byte(f.read("b/server.key"))
	check.NoError(t, c.verify(cert, key, time.Now(), "b", "10.0.0.9"))
	other := newFolder(t)
	other.init("a")
	check.Equal(t, "the same secret", other.read(secretFile) == f.read(secretFile), false)
}

func TestInitAgainKeepsWhatItNeedNotChange(t *testing.T) {
	f := newFolder(t)
	f.init("a b c -address 10.0.0.9")
	kept := func() string { return f.read(secretFile) + f.read(adminFile) + f.read(authorityFile) }
	secrets, cert := kept(), f.read("b/server.pem")
	f.has(f.init("a b c"), "up to date")
	out := f.init("b c d")
	f.has(out, "ssh d sudo d/install\n", "castor host replace")
	check.Equal(t, "hosts to install", strings.Count(out, "scp"), 1)
	f.has(f.read("d/keepalived.conf")+f.read(profileFile), "10.0.0.9", "b:9876;c:9876;d:9876")
	check.Equal(t, "certificate", f.read("b/server.pem"), cert)
	f.has(f.init("b c d -renew"), "b/install certificate")
	check.Equal(t, "the same certificate", f.read("b/server.pem") == cert, false)
	check.Equal(t, "secrets", kept(), secrets)
	check.NoError(t, os.Remove(filepath.Join(f.dir, secretFile)))
	f.refuses("b c d", "copy it from /etc/castor")
}

func TestOwnCertificates(t *testing.T) {
	source, other, f := newFolder(t), newFolder(t), newFolder(t)
	source.init("a b c")
	other.init("a")
	own := " -cert " + source.dir + "/{host}/server.pem -key " + source.dir + "/{host}/server.key"
	f.refuses("a b c"+own, "name the authority with -ca")
	f.refuses("a b c"+own+" -ca "+other.dir+"/ca.pem", "unknown authority")
	f.refuses("a b c"+own+" -ca "+other.dir+"/profile", "no PEM certificate")
	f.refuses("a -cert "+source.dir+"/a/server.pem -key "+source.dir+"/b/server.key", "does not match")
	f.init("a b c" + own + " -ca " + source.dir + "/ca.pem")
	check.Equal(t, "key", f.read("c/server.key"), source.read("c/server.key"))
	check.Equal(t, "authority", f.read("c/ca.pem"), source.read("ca.pem"))
	f.has(f.init("a b c"), "up to date")
	f.refuses("b c d", "give -cert and -key")
	f.refuses("a b c -renew", "give -cert and -key")

	o := check.Must(parseInit(strings.Fields("a b c -dir " + f.dir + own)))
	if _, err := planCluster(o, time.Now().AddDate(3, 0, 0)); err == nil || !strings.Contains(err.Error(), "expired") {
		t.Error(err)
	}
}

func TestBadArgumentsWriteNothing(t *testing.T) {
	f := newFolder(t)
	for line, want := range map[string]string{
		"": "usage", "a b": "two hosts", "a b A": "differ only", "a b ../c": "not the name",
		"a b a": "a is named twice", "root@a root@b root@c": `"root@a" means the host "root" in the site "a"`,
		"root@a": "user of ssh", "x@a y@b z@c": "user of ssh", "root@a b c": "user of ssh", "root@::1": "user of ssh",
		"a b ..":      "cannot be the name",
		"a b profile": "cannot be the name", "a b c -address 10.0.0.9/24": "without a port or a mask",
		"a -address 10.0.0.9": "three hosts", "a b 10.0.0.9 -address 10.0.0.9": "must not be one of them",
		"a -set hosts=b": "any setting but", "a -set flushDiskTyp=x": "unknown setting",
		"a -set retention=30d":   `did you mean "fileReservedTime"`,
		"a -set flushDiskType=x": "want",
		"a -cert x":              "both -cert and -key", "a -ca x": "-ca needs",
		"a -cert x -key x -renew":      "leave -renew out",
		"a -cert missing -key missing": "no such file",
	} {
		f.refuses(line, want)
	}
	_, err := os.Stat(f.dir)
	check.Equal(t, "no folder", os.IsNotExist(err), true)
}

func TestInitRefusesHostsThatWouldFoundAnotherCluster(t *testing.T) {
	f := newFolder(t)
	f.init("a")
	f.refuses("b a c", "name a first")
	f.init("a b c")
	before := f.read(settingsFile) + f.read(profileFile) + f.read("b/castor.conf")
	for _, line := range []string{"b -renew", "d", "c d e", "a b c d e f g"} {
		f.refuses(line, "has the hosts a, b, c")
	}
	check.Equal(t, "files", f.read(settingsFile)+f.read(profileFile)+f.read("b/castor.conf"), before)
	f.init("d B c")
}

func TestInitKeepsAnAuthorityThatIsInTheFolder(t *testing.T) {
	source, f := newFolder(t), newFolder(t)
	source.init("a")
	for _, name := range []string{authorityKeyFile, authorityFile} {
		check.NoError(t, writeFiles(f.dir, files{name: []byte(source.read(name))}))
		if name == authorityKeyFile {
			f.refuses("a", "give -cert and -key")
		}
	}
	f.init("a")
	check.Equal(t, "authority", f.read(authorityKeyFile)+f.read("a/ca.pem"),
		source.read(authorityKeyFile)+source.read(authorityFile))
}

func TestInitReadsSettingsThatWereSavedAsUTF16(t *testing.T) {
	f := newFolder(t)
	f.init("a b c")
	text := []byte{0xFF, 0xFE}
	for _, b := range []byte(f.read(settingsFile) + "fileReservedTime=9\r\n") {
		text = append(text, b, 0)
	}
	check.NoError(t, writeFiles(f.dir, files{settingsFile: text}))
	f.init("a b c")
	f.has(f.read("b/castor.conf"), "fileReservedTime=9")
}

func TestInitRemembersTheHostsThatItHasAdded(t *testing.T) {
	f := newFolder(t)
	added := func(line, want string) string {
		t.Helper()
		out := f.init(line)
		values := check.Must(valuesOf([]byte(f.read(strings.Fields(line)[0] + "/castor.conf"))))
		check.Equal(t, line, values["addedHosts"], want)
		return out
	}
	added("a", "")
	added("a b c", "") // A single server has no quorum to join.
	added("d B c", "d")
	out := added("d e c", "d;e")
	f.has(out, "-set addedHosts=")
	check.Equal(t, "hosts to install", strings.Count(out, "scp"), 1)
	added("d e c", "d;e")
	added("d a c", "d;a")
	f.has(added("d a c -set addedHosts=", ""), "d/install\n", "a/install\n")
}

// own returns the flags that take the certificates of this folder as an operator's own.
func (f folder) own(authority string) string {
	return " -cert " + f.dir + "/{host}/server.pem -key " + f.dir + "/{host}/server.key -ca " + f.dir + "/" + authority
}

func TestInitCopiesOnlyTheCertificatesOfAnAuthority(t *testing.T) {
	source, f := newFolder(t), newFolder(t)
	source.init("a")
	both := source.read(authorityKeyFile) + source.read(authorityFile)
	check.NoError(t, writeFiles(source.dir, files{"both.pem": []byte(both)}))
	f.init("a" + source.own("both.pem"))
	check.Equal(t, "the folder's", f.read(authorityFile), source.read(authorityFile))
	check.Equal(t, "the host's", f.read("a/ca.pem"), source.read(authorityFile))
	f.refuses("a"+source.own(authorityKeyFile), "no PEM certificate")
}

func TestInitNamesTheHostsWhoseFilesHaveChanged(t *testing.T) {
	source, other, f := newFolder(t), newFolder(t), newFolder(t)
	source.init("a")
	other.init("a")
	f.init("a" + source.own(authorityFile))
	bundle := source.read(authorityFile) + other.read(authorityFile)
	check.NoError(t, writeFiles(source.dir, files{"bundle.pem": []byte(bundle)}))
	f.has(f.init("a"+source.own("bundle.pem")), "a/install certificate\n")
	check.NoError(t, writeFiles(f.dir, files{secretFile: []byte(f.read(secretFile) + other.read(secretFile))}))
	f.has(f.init("a"), "a/install\n")
	f.has(f.init("a"), "up to date")
}

func TestCertificatesCoverWhatClientsConnectTo(t *testing.T) {
	source, f := newFolder(t), newFolder(t)
	source.init("a b c -set groupAddress=lb.example:10911")
	c := &clusterFiles{shared: files{authorityFile: []byte(source.read(authorityFile))}}
	cert, key := []byte(source.read("b/server.pem")), []byte(source.read("b/server.key"))
	if err := c.verify(cert, key, time.Now(), "b", "lb.example"); err != nil {
		t.Error(err)
	}
	own := source.own(authorityFile)
	check.Equal(t, "warnings", strings.Count(f.init("a b c"+own), "Warning: the certificate"), 0)
	out := f.init("a b c -address 10.0.0.9" + strings.ReplaceAll(own, hostMark, "a"))
	f.has(out, "of a does not cover 10.0.0.9.", "of b does not cover b or 10.0.0.9.")
	f.has(f.init("a b c"), "of b does not cover")
}

func TestHostsKeepDifferentPriorities(t *testing.T) {
	f := newFolder(t)
	priorities := func(hosts string) (all []string) {
		f.init(hosts + " -address 10.0.0.9")
		for _, h := range strings.Fields(hosts) {
			_, rest, _ := strings.Cut(f.read(h+"/keepalived.conf"), "  priority ")
			all = append(all, strings.Fields(rest)[0])
		}
		return all
	}
	for _, step := range [][2]string{
		{"a b c", "240 210 180"}, {"b c d", "210 180 150"}, {"e c d", "240 180 150"}, {"a e d", "210 240 150"},
	} {
		check.Equal(t, step[0], strings.Join(priorities(step[0]), " "), step[1])
	}
}

func TestInitRefusesWhatWouldBeMisread(t *testing.T) {
	for line, want := range map[string]string{
		"a b c -set brokerIP1=a":          "the server derives",
		"a b c -set brokerIP2=a":          "any setting but",
		"a -set namesrvAddr=old:9876":     "the server derives",
		`a -set brokerClusterName="Shop"`: "quotes are part",
		"a b c -set addedHosts=d":         "not one of hosts",
	} {
		newFolder(t).refuses(line, want)
	}
	check.Equal(t, "warnings", strings.Count(newFolder(t).init("a -set fileReservedTime=7d"), "Warning"), 0)
}

func TestInitTakesAValueWithAHashSign(t *testing.T) {
	f := newFolder(t)
	env := cli.Env{Stdout: io.Discard, Stderr: io.Discard, Getenv: f.getenv}
	check.NoError(t, InitCommand(env).Run(t.Context(), []string{"a", "-set", "console.label=Team #1", "-dir", f.dir}))
	f.has(f.read("a/castor.conf"), `console.label=Team \u00231`)
}

func (f folder) write(name, text string) {
	check.NoError(f, os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o600))
}

func TestInitStopsAtAnEditedHostFile(t *testing.T) {
	const line, name = "storePathCommitLog=/disk2\n", "b/castor.conf"
	f := newFolder(t)
	f.init("a b c")
	written := f.read(name)
	released, _, _ := strings.Cut(written, "# Checksum")
	for _, edited := range []string{
		written + line, released + line, strings.Replace(written, "/var/lib", "/ssd", 1),
		strings.Replace(written, "authorizationEnabled", "#", 1),
	} {
		f.write(name, edited)
		f.refuses("a b c", name+" was edited")
		check.Equal(t, "the file", f.read(name), edited)
	}
	for _, same := range []string{released, strings.ReplaceAll(written, "\n", "\r\n") + "# A note.\n"} {
		f.write(name, same)
		f.init("a b c -set dataDir=/ssd")
	}
	f.write(name, f.read(name)+line)
	f.write(settingsFile, f.read(settingsFile)+line)
	f.init("a b c")
	f.write(settingsFile, strings.Replace(f.read(settingsFile), line, "", 1))
	f.init("a b c")
}

func TestInitDecodesAllFilesAlike(t *testing.T) {
	f := newFolder(t)
	f.init("a")
	profile := f.read(profileFile)
	for _, name := range []string{profileFile, adminFile, innerFile, "a/castor.conf"} {
		f.write(name, "\xFF\xFE"+strings.Join(strings.Split(f.read(name), ""), "\x00")+"\x00")
	}
	f.has(f.init("a"), "up to date")
	check.Equal(t, "profile", f.read(profileFile), profile)
}

func TestInitWarnsOfLikelyMistakes(t *testing.T) {
	f := newFolder(t)
	f.has(f.init("a b c address 10.0.0.9"), "did you mean -address?")
	f = newFolder(t)
	f.has(f.init("a -set tls.enable=false -set tls.server.mode=disabled"), "TLS             off")
	f.has(f.read(profileFile), "tls.enable=false")
	f.write(adminFile, `{"username":"admin","password":"example-9"}`)
	f.has(f.init("a"), "have different passwords")
}

func TestEveryHostGetsTheKeyForPasswords(t *testing.T) {
	f := newFolder(t)
	f.init("a b c")
	key := f.read(authKeyFile)
	f.init("a b c d e")
	check.Equal(t, "key of an added host", f.read("e/auth.key"), key)
	f.has(f.read("e/castor.conf"), "\nauthKeyPath=auth.key\n")
	f.has(f.read("e/install"), "inner.json auth.key\n")

	check.NoError(t, os.Remove(filepath.Join(f.dir, authKeyFile)))
	f.refuses("a b c d e", "auth.key is missing or empty")

	earlier := strings.Replace(f.read(settingsFile), "authKeyPath=auth.key\n", "", 1)
	check.NoError(t, os.WriteFile(filepath.Join(f.dir, settingsFile), []byte(earlier), 0o600))
	f.has(f.init("a b c d e"), "has got the key", "ssh a sudo")
	derived := check.Must(host.DeriveKey([]byte(f.read(secretFile))))
	check.Equal(t, "key of an earlier folder", f.read("a/auth.key"), string(derived))
	f.has(f.read("a/castor.conf"), "\nauthKeyPath=auth.key\n")

	own := newFolder(t)
	own.init("a -set authKeyPath=/own")
	own.init("a")
	own.has(own.read("a/castor.conf"), "\nauthKeyPath=/own\n")
	own.has(own.read("a/install"), "inner.json\n")
}
