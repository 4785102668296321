package hostcmd

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/internal/base/cmdline"
)

// The values of -promise, which say where a message is when it is acknowledged.
const (
	bothSites = "both-sites"
	firstSite = "first-site"
)

// promiseOf returns the promise that settings make, or "".
func promiseOf(settings map[string]string) string {
	zones, _ := strconv.Atoi(settings["minInSyncZones"])
	switch {
	case zones > 1:
		return bothSites
	case settings["allAckInSyncStateSet"] == "false":
		return firstSite
	}
	return ""
}

// planSites returns the settings for the sites of the hosts. A host keeps its site. A new one that is the only
// one to come, for one that leaves, may take the site of that one.
func (c *clusterFiles) planSites(before map[string]string) (map[string]string, error) {
	o := c.options
	_, known, err := host.ParseSites(host.SplitHosts(before["sites"]))
	if len(known)+len(o.sites) == 0 && o.promise != "" {
		err = errors.New("-promise needs two sites; name each host as HOST@SITE")
	}
	if err != nil || len(known)+len(o.sites) == 0 {
		return nil, err
	}
	sites := maps.Clone(known)
	maps.Copy(sites, o.sites)
	leaving := slices.DeleteFunc(slices.Clone(c.before), func(h string) bool { return host.HasHost(o.hosts, h) })
	var words []string
	for _, h := range o.hosts {
		if old := known.Of(h); old != "" && old != sites.Of(h) {
			return nil, fmt.Errorf("%s is in the site %s, which cannot change; replace it by a host of another name",
				h, old)
		}
		if len(leaving) == 1 && len(o.hosts) == len(c.before) {
			sites[adminclient.HostOf(h)] = cmp.Or(sites.Of(h), known.Of(leaving[0]))
		}
		words = append(words, h+host.SiteMark+sites.Of(h))
	}
	c.first, c.far, err = sites.Order(o.hosts)
	if err != nil {
		return nil, fmt.Errorf("%w%s", err, o.hint)
	}
	changes := map[string]string{"sites": strings.Join(words, ";")}
	if first, _, _ := known.Order(c.before); first != c.first {
		changes["masterZone"] = c.first
	}
	if len(known) > 0 && len(o.hosts) == len(c.before) && o.promise == "" {
		return changes, nil // The operator may have edited the rule.
	}
	changes["minInSyncZones"], changes["allAckInSyncStateSet"], changes["inSyncReplicas"] = "2", "true", "1"
	keepsFirstSite := o.promise == "" && len(known) > 0 && promiseOf(before) == firstSite
	if o.promise == firstSite || keepsFirstSite {
		// The first site has a majority, so it needs no other copy, and the far site cannot acknowledge without it.
		changes["minInSyncZones"], changes["allAckInSyncStateSet"] = "1", "false"
		changes["inSyncReplicas"] = strconv.Itoa(len(o.hosts)/2 + 1)
	}
	return changes, nil
}

// describeSites says what each promise costs.
func (c *clusterFiles) describeSites() string {
	if c.first == "" {
		return ""
	}
	marks := map[string]string{promiseOf(c.settings): " (chosen)"}
	text := fmt.Sprintf(`
The first site is %[1]s, which has the master and most controllers. The far site is %[2]s.
-promise %[3]s%[4]s: both sites have every acknowledged message.
  Each send waits for a round trip between the sites.
  While no host of %[2]s runs, sends fail until %[8]v.
-promise %[5]s%[6]s: sends do not wait for %[2]s, and go on without it.
  If %[1]s is lost, its last messages are missing until it returns.
  Sends do wait for %[2]s while %[1]s has fewer than %[7]d hosts in sync.
With either promise, %[9]v goes on after the loss of %[1]s.
`, c.first, c.far, bothSites, marks[bothSites], firstSite, marks[firstSite], len(c.options.hosts)/2+1,
		cmdline.Build("castor site revive %s", c.first), cmdline.Build("castor site revive %s", c.far))
	if c.file.FloatingIP.IsValid() {
		text += "\nWarning: the floating IP needs one network across both sites. While it is in " + c.far +
			", every request crosses the link.\n"
	}
	return text
}
