package hostcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/cluster"
)

// This file handles the further broker groups of a folder. Each has a file in groupsFolder, with its hosts and the
// settings in which those differ from the first hosts. Every run of castor init writes the folders of all hosts.

const (
	groupsFolder = "groups"
	groupSuffix  = ".conf"
	groupNote    = "# The hosts of this broker group have these settings in place of those in ../castor.conf.\n"
)

var groupName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]{0,62}$`)

// placeKeys say where the first broker group runs, so the others do not inherit them.
var placeKeys = []string{
	"addedHosts", "sites", "floatingIP", "brokerName", "groupAddress", "groupAddressFloats", "namedAddresses",
	"namedGroupAddresses",
}

func groupPath(dir, name string) string { return filepath.Join(dir, groupsFolder, name+groupSuffix) }

// readGroups returns the files of the further broker groups, by their names.
func readGroups(dir string) (files, error) {
	entries, err := os.ReadDir(filepath.Join(dir, groupsFolder))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	groups := files{}
	for _, entry := range entries {
		name, isGroup := strings.CutSuffix(entry.Name(), groupSuffix)
		if !isGroup || !groupName.MatchString(name) {
			continue
		}
		groups[name], err = textfile.Read(groupPath(dir, name))
		if err != nil {
			return nil, err
		}
	}
	return groups, nil
}

// hostsIn returns the hosts that a file lists. Whoever needs its other settings reports a damaged one.
func hostsIn(text []byte) []string {
	values, _ := valuesOf(text)
	return host.SplitHosts(values["hosts"])
}

func firstGroupOf(settings map[string]string) string {
	return cmp.Or(settings["broker.brokerName"], settings["brokerName"], "broker-a")
}

func errOtherGroup(host, group string) error {
	return fmt.Errorf("%s belongs to %s; name the hosts of one broker group", host, group)
}

// chooseGroup finds the broker group that the command line is about: that of -group, or else one that has one of
// its hosts. For a further group, it moves the command line to c.named, and leaves the first hosts as they are.
func (c *clusterFiles) chooseGroup() error {
	o := c.options
	settings, _ := valuesOf(c.shared[settingsFile]) // planSettings reports a damaged file.
	first := hostsIn(c.shared[settingsFile])
	members := map[string][]string{firstGroupOf(settings): first}
	for name, text := range c.groups {
		members[name] = hostsIn(text)
	}
	for _, h := range o.hosts {
		for _, name := range slices.Sorted(maps.Keys(members)) {
			if !host.HasHost(members[name], h) {
				continue
			}
			o.group = cmp.Or(o.group, name)
			if o.group != name {
				return errOtherGroup(h, name)
			}
		}
	}
	switch {
	case o.group == "" || o.group == firstGroupOf(settings):
		return nil
	case len(first) < 2:
		return fmt.Errorf("%s has no cluster of several hosts, whose controllers a further broker group needs; "+
			"run castor init with three hosts and without -group first", o.dir)
	case o.promise != "":
		return fmt.Errorf("-promise is for the whole cluster; give it with the hosts %s", strings.Join(first, " "))
	case o.settings["brokerName"]+o.settings["broker.brokerName"] != "":
		return errors.New("-group sets the brokerName of these hosts")
	}
	c.named = &o
	c.options = initOptions{
		dir: o.dir, hosts: first, settings: map[string]string{}, renew: o.renew,
		cert: o.cert, key: o.key, authority: o.authority,
	}
	if name, isGiven := o.settings["dnsName"]; isGiven { // All hosts have the same.
		c.options.settings["dnsName"] = name
		delete(o.settings, "dnsName")
	}
	return nil
}

// editGroup puts the command line into the file of the further broker group that it names.
func (c *clusterFiles) editGroup() (err error) {
	o := *c.named
	text, exists := c.groups[o.group]
	if !exists {
		text = []byte(groupNote)
		c.addedGroup = o.group
	}
	before, err := valuesOf(text)
	own := &clusterFiles{options: o, before: hostsIn(text)}
	if err = cmp.Or(err, checkSuccession(own.before, o.hosts)); err != nil {
		return fmt.Errorf("%s: %w", groupPath(o.dir, o.group), err)
	}
	ofSites, err := own.planSites(before)
	if err != nil {
		return err
	}
	changes := maps.Clone(o.settings)
	changes["hosts"] = strings.Join(o.hosts, ";")
	if ofSites != nil {
		changes["sites"] = ofSites["sites"] // The promise is the cluster's.
	}
	if o.address.IsValid() {
		changes["floatingIP"] = o.address.String()
	}
	c.groupHostsDiffer = exists && before["hosts"] != changes["hosts"]
	c.groups[o.group], err = conf.EditProperties(text, changes)
	return err
}

// planGroups completes the folders of the further hosts.
func (c *clusterFiles) planGroups(now time.Time) error {
	former := maps.Clone(c.groups)
	if c.named != nil {
		if err := c.editGroup(); err != nil {
			return err
		}
	}
	owners := map[string]string{} // The broker group of each host and floating IP.
	if err := c.claim(owners, firstGroupOf(c.settings)); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(c.groups)) {
		g := &clusterFiles{options: c.options, shared: maps.Clone(c.shared), hosts: c.hosts}
		g.before = hostsIn(former[name])
		g.options.hosts = hostsIn(c.groups[name])
		if err := g.planFurther(c, name, owners, now); err != nil {
			return fmt.Errorf("the broker group %s: %w", name, err)
		}
		c.changed = append(c.changed, g.changed...)
		c.further = append(c.further, g)
	}
	return nil
}

// planFurther completes the folders of one further broker group. first has the first hosts.
func (c *clusterFiles) planFurther(first *clusterFiles, name string, owners map[string]string, now time.Time) error {
	if name == firstGroupOf(first.settings) {
		return errors.New("two broker groups would have this name")
	}
	own, err := valuesOf(first.groups[name])
	if err = cmp.Or(err, host.CheckHosts(c.options.hosts), c.options.checkFolders()); err != nil {
		return fmt.Errorf("%s: %w", groupPath(c.options.dir, name), err)
	}
	c.settings = maps.Clone(first.settings)
	for _, key := range placeKeys {
		delete(c.settings, key)
		delete(c.settings, host.Broker+"."+key)
	}
	maps.Copy(c.settings, own)
	c.settings["brokerName"] = name
	c.settings["controllerHosts"] = first.settings["hosts"]
	text := fmt.Appendf(nil, "# castor init derives this file from %s and %s.\n", settingsFile, groupPath("", name))
	for _, key := range slices.Sorted(maps.Keys(c.settings)) {
		text = conf.AppendProperty(text, key, c.settings[key])
	}
	c.shared[settingsFile] = text
	if err := cmp.Or(c.claim(owners, name), c.checkSitesLike(first), c.parseHosts("its settings")); err != nil {
		return err
	}
	return c.planHosts(now)
}

// claim notes the hosts and the floating IP of a broker group, and fails if another has one of them.
func (c *clusterFiles) claim(owners map[string]string, group string) error {
	for _, h := range c.options.hosts {
		if other := owners[cluster.ControllerID(h)]; other != "" {
			return errOtherGroup(h, other)
		}
		owners[cluster.ControllerID(h)] = group
	}
	address := c.settings["floatingIP"]
	if other := owners["floatingIP "+address]; other != "" && address != "" {
		return fmt.Errorf("%s is the floating IP of %s; each broker group needs its own", address, other)
	}
	owners["floatingIP "+address] = group
	return nil
}

// checkSitesLike fails unless the hosts of a further broker group are spread over the sites as the first hosts are.
func (c *clusterFiles) checkSitesLike(first *clusterFiles) error {
	_, sites, err := host.ParseSites(host.SplitHosts(c.settings["sites"]))
	switch {
	case err != nil, len(sites) == 0 && first.first == "":
		return err
	case first.first == "":
		return errors.New("the cluster has no sites, so name its hosts without one")
	}
	c.first, c.far, err = sites.Order(c.options.hosts)
	if err == nil && [2]string{c.first, c.far} != [2]string{first.first, first.far} {
		err = fmt.Errorf("its hosts must be in %s and %s, and most of them in %[1]s", first.first, first.far)
	}
	return err
}

// RemoveGroup takes a further broker group out of the folder that has a profile, and returns its hosts. It does
// nothing unless that is the folder of the cluster with these name servers, and has the group. It removes only the
// files that castor init writes, and can be repeated.
func RemoveGroup(profile string, nameServers []string, name string) (hosts []string, _ error) {
	dir := filepath.Dir(profile)
	groups, err := readGroups(dir)
	if err != nil || groups[name] == nil {
		return nil, err
	}
	text, err := textfile.Read(profile)
	settings, _ := valuesOf(text) // The tool has read it.
	isGiven := func(addr string) bool { return slices.Contains(nameServers, addr) }
	if err != nil || !slices.ContainsFunc(cluster.SplitAddrs(settings["namesrvAddr"]), isGiven) {
		return nil, err
	}
	o := initOptions{hosts: hostsIn(groups[name])}
	if err := o.checkFolders(); err != nil {
		return nil, err
	}
	for _, h := range o.hosts {
		for _, file := range append(sharedFiles(), certFile, keyFile, installFile, keepalivedFile) {
			if err := os.Remove(filepath.Join(dir, h, file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, err
			}
		}
		_ = os.Remove(filepath.Join(dir, h)) // It stays if the operator has put something there.
	}
	return o.hosts, os.Remove(groupPath(dir, name))
}
