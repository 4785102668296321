package host

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
)

// SiteMark stands between a host and its site, in the key sites and on the command line.
const SiteMark = "@"

var siteName = regexp.MustCompile(`^[a-z0-9][a-z0-9_.-]{0,62}$`)

// Sites has the site of each host. Both are in lower case.
type Sites map[string]string

// ParseSites splits words of the form HOST or HOST@SITE.
func ParseSites(words []string) (hosts []string, _ Sites, _ error) {
	sites := Sites{}
	for _, word := range words {
		name, site, hasSite := strings.Cut(word, SiteMark)
		hosts = append(hosts, name)
		if site = strings.ToLower(site); hasSite && !siteName.MatchString(site) {
			return nil, nil, fmt.Errorf("%.80q: want HOST@SITE, where the site has letters, digits and any of _.-",
				word)
		} else if hasSite {
			sites[adminclient.HostOf(name)] = site
		}
	}
	return hosts, sites, nil
}

// Of returns the site of a host, or "".
func (s Sites) Of(host string) string { return s[adminclient.HostOf(host)] }

// Order returns the two sites of some hosts. The first has most of them, so it keeps the quorum without the other.
func (s Sites) Order(hosts []string) (first, far string, _ error) {
	counts := map[string]int{}
	for _, h := range hosts {
		if s.Of(h) == "" {
			return "", "", fmt.Errorf("the host %s has no site; name it as %[1]s@SITE", h)
		}
		counts[s.Of(h)]++
	}
	names := slices.Sorted(maps.Keys(counts))
	switch {
	case len(names) != 2:
		return "", "", fmt.Errorf("want two sites, but the hosts are in %s", strings.Join(names, ", "))
	case counts[names[0]] == counts[names[1]]:
		return "", "", fmt.Errorf("%s and %s have equally many hosts, so neither would keep the quorum alone; "+
			"give the first site one more", names[0], names[1])
	case counts[names[0]] < counts[names[1]]:
		return names[1], names[0], nil
	}
	return names[0], names[1], nil
}

// readSites takes the site of this host from the key sites.
func (f *File) readSites() error {
	p := f.own["sites"]
	if p.Value == "" {
		return nil
	}
	_, sites, err := ParseSites(SplitHosts(p.Value))
	if err == nil {
		_, _, err = sites.Order(f.Hosts)
	}
	if err != nil {
		return p.Errorf("%w", err)
	}
	f.sites = sites
	f.site = sites.Of(f.Host)
	return nil
}

// doubtAboutHosts returns an error for a setting that does not fit the hosts or their sites.
func (f *File) doubtAboutHosts(s cli.Setting) error {
	first, far, _ := f.sites.Order(f.Hosts) // They are empty without the key sites.
	number, _ := strconv.Atoi(s.Value)      // The broker refuses another value.
	switch key := strings.TrimPrefix(s.Key, Broker+"."); key {
	case "sites":
		for _, name := range slices.Sorted(maps.Keys(f.sites)) {
			if !slices.ContainsFunc(f.Hosts, func(h string) bool { return adminclient.HostOf(h) == name }) {
				return s.Errorf("%.80q is not one of hosts; add it to that setting, or remove it here", name)
			}
		}
	case "masterZone":
		if first != "" && !slices.Contains([]string{"", first, far}, strings.ToLower(s.Value)) {
			return s.Errorf("no host is in the site %.80q; the sites are %s and %s", s.Value, first, far)
		}
	case "brokerZone":
		if first != "" && !strings.EqualFold(s.Value, f.site) {
			return s.Errorf("the setting sites puts this host in %s; remove this line", f.site)
		}
	case "minInSyncZones":
		if first != "" && number > 2 {
			return s.Errorf("there are only the sites %s and %s, so no send would be acknowledged", first, far)
		}
		fallthrough
	case "inSyncReplicas", "minInSyncReplicas":
		if f.Replicated() && number > len(f.Hosts) {
			return s.Errorf("there are only %d hosts, each with one replica", len(f.Hosts))
		}
	}
	return nil
}
