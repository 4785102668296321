package hostcmd

import (
	"bytes"
	"cmp"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"

	"github.com/castor-mq/castor/app/cli/mint"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// The files of the cluster's folder. Each host gets a copy of the first six.
const (
	settingsFile     = "castor.conf"
	secretFile       = host.SecretFile
	adminFile        = "admin.json"
	innerFile        = host.InnerFile
	authKeyFile      = host.KeyFile
	authorityFile    = host.AuthorityFile
	authorityKeyFile = "ca.key"
	profileFile      = "profile"
)

// The further files of a host's folder.
const (
	certFile       = host.CertificateFile
	keyFile        = host.PrivateKeyFile
	installFile    = "install"
	keepalivedFile = "keepalived.conf"
)

//go:embed templates
var templates embed.FS

func sharedFiles() []string {
	return []string{
		settingsFile, secretFile, adminFile, innerFile, authKeyFile, authorityFile, authorityKeyFile, profileFile,
		backupKeyFile,
	}
}

// files holds contents by name.
type files map[string][]byte

// clusterFiles is all that castor init is about to write. It is complete before anything is written, so a bad
// argument changes nothing.
type clusterFiles struct {
	options   initOptions
	shared    files
	hosts     map[string]files
	file      *host.File        // That of the first host.
	settings  map[string]string // Those of the shared file.
	adminName string
	// first and far are empty without sites.
	first, far string

	before     []string       // The hosts that the folder had.
	priorities map[string]int // For keepalived, by the name of a host in lower case.

	warnings    []string
	changed     []changedHost
	hostsDiffer bool // The folder had other hosts.
	// restoration has the steps of castor init -from, which replace those for the changed hosts.
	restoration string

	// The other fields are about the further broker groups. Each of further has the hosts of one in its options.
	groups  files
	further []*clusterFiles
	// named has the command line if that names a further broker group. Otherwise it is nil.
	named            *initOptions
	addedGroup       string // The name of that group, if it is new.
	groupHostsDiffer bool   // That group had other hosts.
}

// changedHost is a host that must install its folder, with the argument of that script.
type changedHost struct{ name, argument string }

// planCluster reads the folder, if it exists, and completes its files.
func planCluster(o initOptions, now time.Time) (_ *clusterFiles, err error) {
	c := &clusterFiles{options: o, hosts: map[string]files{}, warnings: o.warnings}
	c.shared, err = readFiles(o.dir, sharedFiles()...)
	if err != nil {
		return nil, err
	}
	c.groups, err = readGroups(o.dir)
	if err != nil {
		return nil, err
	}
	maps.Copy(c.groups, o.newGroups)
	if err := c.chooseGroup(); err != nil {
		return nil, err
	}
	former := c.shared[settingsFile]
	if err := c.planSecrets(); err != nil {
		return nil, err
	}
	if err := c.planAuthority(now); err != nil {
		return nil, err
	}
	if err := c.planSettings(); err != nil {
		return nil, err
	}
	if err := cmp.Or(c.planKey(former), c.planBackupKey()); err != nil {
		return nil, err
	}
	c.planFormerKeys()
	if err := c.planHosts(now); err != nil {
		return nil, err
	}
	if err := c.planGroups(now); err != nil {
		return nil, err
	}
	return c, c.planProfile()
}

// planHosts completes the folders of the hosts of one broker group.
func (c *clusterFiles) planHosts(now time.Time) error {
	c.planPriorities()
	for _, name := range c.options.hosts {
		if err := c.planHost(name, now); err != nil {
			return err
		}
	}
	return nil
}

// readFiles leaves out the files that do not exist. It decodes all but the secret, whose bytes must stay the same.
func readFiles(dir string, names ...string) (files, error) {
	found := files{}
	for _, name := range names {
		read := textfile.Read
		if name == secretFile {
			read = os.ReadFile
		}
		text, err := read(filepath.Join(dir, name))
		if err == nil {
			found[name] = text
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return found, nil
}

// planSecrets makes the secrets of a new cluster. Those of an existing one must not change unnoticed.
func (c *clusterFiles) planSecrets() error {
	secrets := files{secretFile: mint.Secret(), adminFile: mint.Admin(), innerFile: mint.Inner()}
	if user := c.options.admin; user.AccessKey != "" {
		text, _ := json.Marshal(map[string]string{"username": user.AccessKey, "password": user.SecretKey}) // Texts.
		secrets[adminFile] = append(text, '\n')
		// The other cluster may have a user "inner" with another password.
		secrets[innerFile] = bytes.Replace(secrets[innerFile], []byte("inner"), []byte("castor-inner"), 1)
	}
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		switch {
		case len(c.shared[name]) > 0:
		case c.shared[settingsFile] != nil:
			return c.missing(name)
		default:
			c.shared[name] = secrets[name]
		}
	}
	return nil
}

func (c *clusterFiles) missing(name string) error {
	return fmt.Errorf("%s is missing or empty; copy it from /etc/castor on one of the hosts",
		filepath.Join(c.options.dir, name))
}

// planKey makes the key that encrypts passwords, unless the operator has one elsewhere. former has the
// settings of an existing folder. If they name no key, its hosts have derived theirs, and the folder does so too.
func (c *clusterFiles) planKey(former []byte) (err error) {
	before, _ := valuesOf(former) // planSettings has parsed them.
	switch {
	case c.settings["authKeyPath"] != authKeyFile || len(c.shared[authKeyFile]) > 0:
	case former == nil:
		c.shared[authKeyFile] = mint.Secret()
	case before["authKeyPath"] != "":
		return c.missing(authKeyFile)
	default:
		c.shared[authKeyFile], err = host.DeriveKey(c.shared[secretFile])
		c.warnings = append(c.warnings, fmt.Sprintf("the folder has got the key that encrypts passwords, %s.\n"+
			"If you have replaced the cluster secret since the hosts were upgraded, copy %[1]s from the dataDir\n"+
			"of a host over it, and repeat this command.", authKeyFile))
	}
	return err
}

// planSettings edits the settings that all hosts have, and keeps the operator's other lines.
func (c *clusterFiles) planSettings() (err error) {
	o := c.options
	text := c.shared[settingsFile]
	if text == nil {
		text, _ = templates.ReadFile("templates/" + settingsFile) // It is embedded.
	}
	before, err := valuesOf(text)
	c.before = host.SplitHosts(before["hosts"])
	if err = cmp.Or(err, checkSuccession(c.before, o.hosts)); err != nil {
		return fmt.Errorf("%s: %w", filepath.Join(o.dir, settingsFile), err)
	}
	changes := map[string]string{"hosts": strings.Join(o.hosts, ";"), "tls.client.authServer": "true"}
	if c.shared[authorityFile] != nil {
		changes["tls.client.trustCertPath"] = authorityFile
	} else if before["tls.client.trustCertPath"] == authorityFile {
		changes["tls.client.trustCertPath"] = ""
	}
	if cmp.Or(o.settings["clusterAuthMode"], before["clusterAuthMode"]) == inbound {
		// The other cluster's certificates need not be of this authority.
		changes = map[string]string{"hosts": changes["hosts"]}
	}
	if cmp.Or(before["authKeyPath"], before["broker.authKeyPath"]) == "" {
		changes["authKeyPath"] = authKeyFile
	}
	if added := addedHosts(before, o.hosts); added != before["addedHosts"] {
		changes["addedHosts"] = added
	}
	ofSites, err := c.planSites(before)
	if err != nil {
		return err
	}
	maps.Copy(changes, ofSites)
	maps.Copy(changes, o.settings)
	if o.address.IsValid() {
		changes["floatingIP"] = o.address.String()
	}
	if text, err = conf.EditProperties(text, changes); err != nil {
		return err
	}
	c.shared[settingsFile] = text
	c.settings, _ = valuesOf(text) // EditProperties has parsed it.
	if c.isBeside() && c.settings["floatingIP"]+c.settings["groupAddress"] != "" {
		return errors.New("the name servers of Apache cannot route to -address or groupAddress")
	}
	c.hostsDiffer = strings.Contains(before["hosts"], ";") && before["hosts"] != changes["hosts"]
	return c.parseHosts(filepath.Join(o.dir, settingsFile))
}

// parseHosts checks the file of each host, because a value may suit one and not the others. Errors name source.
func (c *clusterFiles) parseHosts(source string) (err error) {
	for _, name := range slices.Backward(c.options.hosts) {
		c.file, err = host.Parse(source, "/etc/castor", c.settingsOf(name), "")
		if err != nil {
			return err
		}
	}
	return nil
}

// isBeside reports whether the cluster uses the name servers of another.
func (c *clusterFiles) isBeside() bool { return c.settings["clusterAuthMode"] == inbound }

// addedHosts returns those of next that this or an earlier run has added to a cluster with a
// quorum. They only join it: a majority of them could otherwise create a second one.
func addedHosts(before map[string]string, next []string) string {
	hosts := host.SplitHosts(before["hosts"])
	added := host.SplitHosts(before["addedHosts"])
	return strings.Join(slices.DeleteFunc(slices.Clone(next), func(h string) bool {
		isFounder := host.HasHost(hosts, h) && !host.HasHost(added, h)
		return len(hosts) < 2 || isFounder
	}), ";")
}

// checkSuccession fails for a list whose hosts could start a second cluster with the secret and the names of the first.
func checkSuccession(before, next []string) error {
	kept := slices.DeleteFunc(slices.Clone(next), func(h string) bool { return !host.HasHost(before, h) })
	switch {
	case len(before) == 1 && len(kept) == 1 && kept[0] != next[0]:
		return fmt.Errorf("the single server %s has the messages, which only the first host keeps; name %[1]s first",
			kept[0])
	case len(before) > 1 && 2*len(kept) <= max(len(before), len(next)):
		return fmt.Errorf("the cluster has the hosts %s; name all hosts that stay, which must be a majority before "+
			"and after, so replace many hosts in several steps; or give -group for a further broker group, or "+
			"another -dir for a new cluster", strings.Join(before, ", "))
	}
	return nil
}

func valuesOf(text []byte) (map[string]string, error) {
	properties, err := conf.ParseProperties(text)
	values := map[string]string{}
	for _, p := range properties {
		values[p.Key] = p.Value
	}
	return values, err
}

// settingsOf returns the file of one host. Its own key comes last, so that errors name the lines of the shared file.
func (c *clusterFiles) settingsOf(name string) []byte {
	shared := bytes.Clone(c.shared[settingsFile])
	return withChecksum(fmt.Appendf(shared, "\n# Only this setting differs between the hosts.\nhost=%s\n", name))
}

var priorityLine = regexp.MustCompile(`(?m)^\s*priority (\d+)`)

// planPriorities gives each host a priority of its own, so that they take the floating IP over in
// turn. A host that stays keeps the one that it has installed, and one that leaves may still run.
func (c *clusterFiles) planPriorities() {
	c.priorities = map[string]int{}
	for _, name := range c.before {
		text, _ := textfile.Read(filepath.Join(c.options.dir, name, keepalivedFile)) // It may have none.
		if match := priorityLine.FindSubmatch(text); match != nil {
			c.priorities[strings.ToLower(name)], _ = strconv.Atoi(string(match[1]))
		}
	}
	free := slices.DeleteFunc([]int{240, 210, 180, 150, 120, 90, 60, 30, 225, 195, 165, 135, 105, 75},
		func(p int) bool { return slices.Contains(slices.Collect(maps.Values(c.priorities)), p) })
	for _, name := range c.options.hosts {
		if id := strings.ToLower(name); c.priorities[id] == 0 {
			// The list has enough priorities for MaxHosts old and MaxHosts new hosts.
			c.priorities[id] = free[0]
			free = free[1:]
		}
	}
}

// planHost completes the folder of a host.
func (c *clusterFiles) planHost(name string, now time.Time) error {
	old, err := readFiles(filepath.Join(c.options.dir, name),
		settingsFile, secretFile, adminFile, innerFile, authKeyFile, authorityFile, certFile, keyFile)
	if err != nil {
		return err
	}
	next := files{settingsFile: c.settingsOf(name)}
	if err := c.checkUnedited(name, old[settingsFile], next[settingsFile]); err != nil {
		return err
	}
	next[certFile], next[keyFile], err = c.planCertificate(name, old, now)
	if err != nil {
		return fmt.Errorf("castor init cannot prepare the certificate of %s: %w", name, err)
	}
	for _, copied := range []string{secretFile, adminFile, innerFile, authKeyFile, authorityFile} {
		if c.shared[copied] != nil {
			next[copied] = c.shared[copied]
		}
	}
	if err := c.planScripts(next, name); err != nil {
		return err
	}
	c.hosts[name] = next
	differ := func(names ...string) bool {
		return slices.ContainsFunc(names, func(file string) bool {
			return next[file] != nil && !bytes.Equal(old[file], next[file])
		})
	}
	switch {
	case !sameSettings(old[settingsFile], next[settingsFile]) || differ(secretFile, adminFile, innerFile, authKeyFile):
		c.changed = append(c.changed, changedHost{name, ""})
	case differ(authorityFile, certFile, keyFile):
		c.changed = append(c.changed, changedHost{name, "certificate"})
	}
	return nil
}

// sameSettings reports whether a host needs no new file. Hosts learn of a replacement by themselves.
func sameSettings(old, next []byte) bool {
	before, _ := valuesOf(old) // A damaged file differs.
	after, _ := valuesOf(next)
	for _, values := range []map[string]string{before, after} { // A host looks only for its own name.
		values["addedHosts"] = fmt.Sprint(host.HasHost(host.SplitHosts(values["addedHosts"]), values["host"]))
		_, sites, _ := host.ParseSites(host.SplitHosts(values["sites"]))
		values["sites"] = sites.Of(values["host"])
		delete(values, "dnsName") // Only the certificate follows from it.
		values["controllerHosts"] = fmt.Sprint(values["controllerHosts"] != "")
	}
	if strings.Contains(before["hosts"], ";") && strings.Contains(after["hosts"], ";") {
		before["hosts"] = after["hosts"]
	}
	return maps.Equal(before, after)
}

// planScripts adds the files that install a host's folder.
func (c *clusterFiles) planScripts(next files, name string) error {
	secrets := []string{secretFile, adminFile, innerFile}
	if next[authKeyFile] != nil {
		secrets = append(secrets, authKeyFile)
	}
	data := map[string]any{
		"Host": name, "Address": "", "SecretFiles": strings.Join(secrets, " "),
		"CertificateFiles": keyFile + " " + certFile,
	}
	if next[authorityFile] != nil {
		data["CertificateFiles"] = authorityFile + " " + keyFile + " " + certFile
	}
	names := []string{installFile}
	if a := c.file.FloatingIP; a.IsValid() {
		last := a.As16()[15]
		maps.Copy(data, map[string]any{
			"Address": a, "Family": map[bool]string{true: "-4", false: "-6"}[a.Is4()], "ReadyURL": c.file.ReadyURL(),
			"RouterID": max(last, 1), "Priority": c.priorities[strings.ToLower(name)],
		})
		names = append(names, keepalivedFile)
	}
	for _, file := range names {
		var out bytes.Buffer
		t, err := template.ParseFS(templates, "templates/"+file)
		if err == nil {
			err = t.Execute(&out, data)
		}
		if err != nil {
			return err
		}
		next[file] = out.Bytes()
	}
	return nil
}

// planProfile keeps the user of an existing profile, whose password may have been changed since.
func (c *clusterFiles) planProfile() error {
	user, err := auth.ParseCredentials(strings.TrimSpace(string(c.shared[adminFile])))
	if err != nil {
		return fmt.Errorf("%s: %w", filepath.Join(c.options.dir, adminFile), err)
	}
	changes := map[string]string{"namesrvAddr": c.file.NameServers(c.options.hosts...), "tls.client.trustCertPath": ""}
	if c.shared[authorityFile] != nil {
		changes["tls.client.trustCertPath"] = authorityFile
	}
	text := c.shared[profileFile]
	if text == nil {
		text = []byte("# The tools read this file if CASTOR_PROFILE names it, or if it is ~/.castor/profile.\n")
		maps.Copy(changes, map[string]string{
			"accessKey": user.AccessKey, "secretKey": user.SecretKey, "clusterSecretFile": secretFile,
			"tls.enable": strconv.FormatBool(c.file.TLSMode() != "disabled"), "tls.client.authServer": "true",
		})
	}
	c.adminName = user.AccessKey
	kept, _ := valuesOf(text)
	if c.isBeside() || kept["clusterAuthMode"] != "" {
		maps.Copy(changes, c.besideProfile())
	}
	if kept["accessKey"] == user.AccessKey && kept["secretKey"] != user.SecretKey {
		c.warnings = append(c.warnings, fmt.Sprintf("%s and %s have different passwords for %s.\n"+
			"The first start of a cluster takes the one of %[1]s, and the tools use the other.",
			adminFile, profileFile, user.AccessKey))
	}
	c.shared[profileFile], err = conf.EditProperties(text, changes)
	return err
}

// write stores the files. The settings come last, because their presence says that the secrets must exist.
func (c *clusterFiles) write() error {
	first := maps.Clone(c.shared)
	delete(first, settingsFile)
	if err := writeFiles(c.options.dir, first); err != nil {
		return err
	}
	if c.shared[authorityFile] == nil {
		if err := os.RemoveAll(filepath.Join(c.options.dir, authorityFile)); err != nil {
			return err
		}
	}
	for name, folder := range c.hosts {
		if err := writeFiles(filepath.Join(c.options.dir, name), folder); err != nil {
			return err
		}
	}
	edited := slices.Collect(maps.Keys(c.options.newGroups))
	if c.named != nil {
		edited = append(edited, c.named.group)
	}
	for _, name := range edited {
		path := groupPath(c.options.dir, name)
		if err := writeFiles(filepath.Dir(path), files{filepath.Base(path): c.groups[name]}); err != nil {
			return err
		}
	}
	return writeFiles(c.options.dir, files{settingsFile: c.shared[settingsFile]})
}

// writeFiles returns when the files and their folder are on the disk, because they may be the only copy of secrets.
func writeFiles(dir string, all files) error {
	if err := vfs.MakeDir(vfs.Private{}, filepath.Clean(dir)); err != nil {
		return err
	}
	for name, text := range all {
		path := filepath.Join(dir, name)
		err := host.WritePrivate(path, text)
		if err == nil && name == installFile {
			err = makeExecutable(path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func makeExecutable(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(file.Chmod(0o700), file.Sync(), file.Close())
}
