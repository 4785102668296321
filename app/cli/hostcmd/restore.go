package hostcmd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/cli/backupcmd/location"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/store/backup/runs"
)

// This file has castor init -from. It prepares the folder of the cluster that a backup is restored
// into: the cluster's own, or a new one for a copy. copy.go decides what a copy takes from the
// original.

// backupKeyFile is the key of the cluster's backups. No host gets it.
const backupKeyFile = location.KeyFile

// source is the backup of castor init -from.
type source struct {
	*runs.Run
	path, key string // They name the run and its key for castor restore.
}

// planBackupKey gives the folder a key for its backups. A copy of the folder then has it before the
// first backup.
func (c *clusterFiles) planBackupKey() (err error) {
	if len(c.shared[backupKeyFile]) == 0 {
		c.shared[backupKeyFile], err = runs.NewKeyFile()
	}
	return err
}

// initFromBackup writes the folder, and returns the steps that restore the backup.
func initFromBackup(ctx context.Context, o initOptions, now time.Time) (string, error) {
	from, err := readSource(ctx, o)
	if err != nil {
		return "", fmt.Errorf("-from: %w", err)
	}
	return prepareRestoration(o, from, now)
}

func prepareRestoration(o initOptions, from source, now time.Time) (string, error) {
	folder, err := readFiles(o.dir, settingsFile, backupKeyFile)
	if err != nil {
		return "", err
	}
	key, _ := readFiles(filepath.Dir(from.key), filepath.Base(from.key)) // It has just been read.
	hasKey := bytes.Equal(folder[backupKeyFile], key[filepath.Base(from.key)])
	mayHaveOtherKey := len(from.Files) == 0 && len(o.hosts) == 0 // The operator keeps it outside any folder.
	fitsKey := hasKey || mayHaveOtherKey
	isOwn := folder[settingsFile] != nil && fitsKey
	var c *clusterFiles
	switch {
	case isOwn && len(o.hosts) > 0:
		err = fmt.Errorf("%s is the folder of the cluster that was backed up; "+
			"give another -dir for a copy, or name no hosts to restore this cluster", o.dir)
	case isOwn:
		o.hosts = hostsIn(folder[settingsFile])
		c, err = planOwnRestoration(o, from, now)
	case len(o.hosts) == 0:
		err = fmt.Errorf("%s is not the folder of the cluster that was backed up; name the hosts of a copy", o.dir)
	default:
		c, err = planCopy(o, from, now)
	}
	if err != nil {
		return "", err
	}
	if err := c.write(); err != nil {
		return "", err
	}
	c.restoration = c.restorationSteps(from)
	return c.instructions(), nil
}

func readSource(ctx context.Context, o initOptions) (source, error) {
	if _, err := os.Stat(filepath.Join(o.dir, backupKeyFile)); err == nil && len(o.hosts) == 0 && o.from.Key == "" {
		o.from.Key = filepath.Join(o.dir, backupKeyFile)
	}
	if !location.IsSet(o.from.Path) {
		return source{}, fmt.Errorf("%s is no folder or bucket of castor backup", o.from.Path)
	}
	set, err := location.Open(ctx, o.from)
	if err != nil {
		return source{}, err
	}
	defer set.Close()
	run, err := set.Find(ctx, set.RunID)
	if err != nil {
		return source{}, err
	}
	if len(run.Lacks) > 0 {
		return source{}, fmt.Errorf("the run lacks %s; choose a complete one", strings.Join(run.Lacks, " and "))
	}
	if len(run.Files) == 0 { // The machine of the backup had only the key.
		run.Files, err = set.Description()
	}
	return source{Run: run, path: set.Path(run.ID), key: set.Key}, err
}

// planOwnRestoration leaves the folder as it is, but for the keys of the backup's passwords.
func planOwnRestoration(o initOptions, from source, now time.Time) (*clusterFiles, error) {
	o.formerKeys = from.Files[authKeyFile]
	c, err := planCluster(o, now)
	if err != nil {
		return nil, err
	}
	for _, name := range from.Names() {
		if name != firstGroupOf(c.settings) && c.groups[name] == nil {
			return nil, fmt.Errorf("the backup has %s, and %s has no hosts for it; "+
				"first run castor init with its hosts and -group %[1]s", name, o.dir)
		}
	}
	return c, nil
}

// planCopy plans a cluster with its own secrets for the broker groups of a backup.
func planCopy(o initOptions, from source, now time.Time) (*clusterFiles, error) {
	existing, err := readFiles(o.dir, settingsFile)
	if err != nil {
		return nil, err
	}
	before, _ := valuesOf(existing[settingsFile]) // planSettings reports a damaged file.
	if existing[settingsFile] != nil && before[host.IdentityKey] == "" {
		return nil, fmt.Errorf("%s is the folder of another cluster; give a new -dir for the copy", o.dir)
	}
	hosts := o.hosts
	layout, err := layOutCopy(from.Run, hosts)
	if err != nil {
		return nil, err
	}
	first := layout[0]
	o.hosts = first.hosts
	o.formerKeys = from.Files[authKeyFile]
	maps.Copy(first.settings, o.settings)
	o.settings = first.settings
	_, o.sites, _ = host.ParseSites(host.SplitHosts(o.settings["sites"])) // layOutCopy has written them.
	if before[host.IdentityKey] == "" {                                   // The ids of a cluster begin with their time.
		o.settings[host.IdentityKey] = fmt.Sprintf("%011x%s", now.UnixMilli(), rand.Text()[:16])
	}
	o.newGroups = files{}
	for _, g := range layout[1:] {
		o.newGroups[g.name] = g.file()
	}
	o.warnings = append(o.warnings, leftOut(from.Run, o.settings)...)
	c, err := planCluster(o, now)
	if err != nil {
		return nil, err
	}
	if len(c.groups) > len(o.newGroups) {
		return nil, fmt.Errorf("%s has broker groups that the backup lacks; give a new -dir for the copy", o.dir)
	}
	// The original may have got further hosts and addresses since the backup.
	present, err := (&location.Location{Key: from.key}).Description()
	return c, cmp.Or(err, checkApart(from.Files, hosts, c.settings), checkApart(present, hosts, c.settings))
}

// planFormerKeys appends the keys of a backup's passwords to the folder's. The first master
// encrypts those passwords again with the first key.
func (c *clusterFiles) planFormerKeys() {
	if c.settings["authKeyPath"] != authKeyFile { // The operator keeps the keys elsewhere.
		return
	}
	for _, key := range host.Lines([]byte(c.options.formerKeys)) {
		if keys := c.shared[authKeyFile]; !slices.Contains(host.Lines(keys), key) {
			c.shared[authKeyFile] = fmt.Appendf(nil, "%s\n%s\n", bytes.TrimSpace(keys), key)
		}
	}
}

// restorationSteps says how the backup gets to the hosts.
func (c *clusterFiles) restorationSteps(from source) string {
	var restores, installs, adds strings.Builder
	for _, g := range append([]*clusterFiles{c}, c.further...) {
		name := firstGroupOf(g.settings)
		for i, h := range g.options.hosts {
			copyFolder := cmdline.Build("scp -r %s %s:", filepath.Join(c.options.dir, h), bracketed(h))
			install := cmdline.Build("ssh %s sudo %s/install", h, h)
			if i > 0 || from.Group(name) == nil {
				fmt.Fprintf(&installs, "  %v && %v\n", copyFolder, install)
				continue
			}
			fmt.Fprintf(&restores, "  %v\n  %v |\n    %v\n", copyFolder,
				cmdline.Build("castor restore -i %s -backup-key %s -g %s -o -", from.path, from.key, name),
				cmdline.Build("ssh %s sudo castor restore -c %s/castor.conf -i -", h, h))
			fmt.Fprintf(&installs, "  %v\n", install)
		}
		if from.Group(name) == nil {
			fmt.Fprintf(&adds, "\nThe backup lacks %s, which starts empty. Once it runs: %v\n",
				name, cmdline.Build("castor group add %s", name))
		}
	}
	return fmt.Sprintf("\nThe hosts need Castor's package, and no data. Restore the backup of %s:\n%s"+
		"\nOnce that has succeeded, start the hosts:\n%s%s",
		from.Groups[0].Created.Format(time.RFC3339), &restores, &installs, &adds)
}

func countOf(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return strconv.Itoa(n) + " " + noun
}
