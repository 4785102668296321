package hostcmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/store/backup/runs"
)

// This file decides what a copy takes from the cluster of a backup. It does no I/O.
//
// Invariant: a copy inherits no setting that names a server, and only reads cold storage. So it
// changes nothing in the original.

// usualHosts is the size of a broker group whose former hosts are unknown.
const usualHosts = 3

// copiedGroup is one broker group of a copy.
type copiedGroup struct {
	name     string
	hosts    []string
	settings map[string]string // Those of a further group are only what differs from the first.
}

// file returns the file of a further broker group.
func (g copiedGroup) file() []byte {
	text := conf.AppendProperty([]byte(groupNote), "hosts", strings.Join(g.hosts, ";"))
	for _, key := range slices.Sorted(maps.Keys(g.settings)) {
		text = conf.AppendProperty(text, key, g.settings[key])
	}
	return text
}

// formerSettings returns the settings that the original's folder had for a broker group. It has no
// hosts if that folder did not know the group.
func formerSettings(run *runs.Run, name string) map[string]string {
	settings, _ := valuesOf([]byte(run.Files[settingsFile])) // What a damaged file lacks is in the backup too.
	if name != firstGroupOf(settings) {
		own, _ := valuesOf([]byte(run.Files[groupsFolder+"/"+name+groupSuffix]))
		delete(settings, "hosts")
		delete(settings, "sites")
		maps.Copy(settings, own)
	}
	return settings
}

// layOutCopy gives each host the place of one of the original: the first ones those of the first
// broker group, and so on by the names of the groups. A copy of one broker group without sites may
// have any number of hosts.
func layOutCopy(run *runs.Run, hosts []string) (layout []copiedGroup, _ error) {
	for i, h := range hosts {
		if host.HasHost(hosts[:i], h) {
			return nil, fmt.Errorf("the host %s is named twice", h)
		}
	}
	shared, _ := valuesOf([]byte(run.Files[settingsFile]))
	names := run.Names()
	if i := slices.Index(names, firstGroupOf(shared)); i > 0 {
		names = slices.Concat(names[i:i+1], names[:i], names[i+1:])
	}
	var wanted []string
	rest := hosts
	isShort := false
	for _, name := range names {
		former := formerSettings(run, name)
		n := cmp.Or(len(host.SplitHosts(former["hosts"])), usualHosts)
		if len(names) == 1 && former["sites"] == "" {
			n = len(hosts)
		}
		wanted = append(wanted, countOf(n, "host")+" for "+name)
		if isShort = isShort || len(rest) < n; !isShort {
			layout = append(layout, copyGroup(run.Group(name), former, rest[:n]))
			rest = rest[n:]
		}
	}
	if isShort || len(rest) > 0 {
		return nil, fmt.Errorf("name %s", strings.Join(wanted, ", then "))
	}
	first := layout[0]
	for _, g := range layout[1:] {
		maps.DeleteFunc(g.settings, func(key, value string) bool { return first.settings[key] == value })
	}
	first.settings["brokerName"] = first.name
	return layout, host.CheckHosts(first.hosts)
}

func copyGroup(backup *runs.Group, former map[string]string, hosts []string) copiedGroup {
	g := copiedGroup{name: backup.BrokerName, hosts: hosts, settings: map[string]string{}}
	for _, key := range slices.Sorted(maps.Keys(former)) {
		if isInherited(key) {
			g.settings[key] = former[key]
		}
	}
	g.settings["brokerClusterName"] = backup.Cluster
	g.settings["mappedFileSizeCommitLog"] = strconv.FormatInt(backup.SegmentSize, 10)
	g.settings["coldStoreReadOnly"] = "true" // The operator may yet name the original's cold storage.
	if _, sites, _ := host.ParseSites(host.SplitHosts(former["sites"])); len(sites) > 0 {
		var words []string
		for i, h := range host.SplitHosts(former["hosts"]) {
			words = append(words, hosts[i]+host.SiteMark+sites.Of(h))
		}
		g.settings["sites"] = strings.Join(words, ";")
	}
	return g
}

// checkApart fails if a copy would take a host or an address of the original, which some files of
// its folder describe. The copy would replace the files of such a host, and its applications would
// reach the original at such an address, with passwords that are valid there.
func checkApart(original map[string]string, hosts []string, settings map[string]string) error {
	for _, path := range slices.Sorted(maps.Keys(original)) {
		if path == authKeyFile {
			continue
		}
		other, _ := valuesOf([]byte(original[path])) // A damaged file names nothing.
		for _, h := range hosts {
			if host.HasHost(host.SplitHosts(other["hosts"]), h) {
				return fmt.Errorf("%s is a host of the cluster that was backed up; a copy needs other hosts", h)
			}
		}
		for _, address := range addressesIn(settings) {
			if slices.Contains(addressesIn(other), address) {
				return fmt.Errorf("%s is an address of the cluster that was backed up; a copy needs another", address)
			}
		}
	}
	return nil
}

// addressesIn returns the addresses in front of the hosts of a broker group, in lower case.
func addressesIn(settings map[string]string) (addresses []string) {
	for _, key := range []string{"floatingIP", "dnsName", "groupAddress", host.Broker + ".groupAddress"} {
		if settings[key] != "" {
			addresses = append(addresses, strings.ToLower(settings[key]))
		}
	}
	return addresses
}

// isInherited reports whether a copy takes a setting of the original's files. It takes those that
// change what clients get, and the way to cold storage.
func isInherited(key string) bool {
	key = strings.TrimPrefix(key, host.Broker+".")
	switch key {
	case "drainedHost", "soleZoneReplicas", "coldStoreDeleteAll", "coldStoreReadOnly":
		return false
	}
	_, isOfGroup := conf.GroupKey(key)
	return isOfGroup || strings.HasPrefix(key, "coldStore") || strings.HasPrefix(key, "objectStore")
}

// leftOut returns a warning about the original's settings that a copy lacks, apart from those that
// castor init writes.
func leftOut(run *runs.Run, taken map[string]string) []string {
	text, _ := templates.ReadFile("templates/" + settingsFile) // It is embedded.
	usual, _ := valuesOf(text)
	var keys []string
	for _, name := range run.Names() {
		for key, value := range formerSettings(run, name) {
			_, isTaken := taken[key]
			isDerived := slices.Contains([]string{"hosts", "addedHosts", "sites"}, key) ||
				strings.HasPrefix(key, "tls.client.")
			if !isTaken && !isDerived && !isInherited(key) && value != usual[key] {
				keys = append(keys, key)
			}
		}
	}
	if len(keys) == 0 {
		return nil
	}
	return []string{"the copy does not inherit these settings, which -set can give it: " +
		strings.Join(slices.Compact(slices.Sorted(slices.Values(keys))), ", ")}
}
