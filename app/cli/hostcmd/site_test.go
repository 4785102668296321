package hostcmd

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func (f folder) broker(name string) string {
	keys := check.Must(check.Must(host.ReadFile(f.dir+"/"+name+"/"+settingsFile, "")).Broker())
	return fmt.Sprint(keys.BrokerZone, " ", keys.MasterZone, " ", keys.MinInSyncZones, " ", keys.Copies(true))
}

func TestInitKeepsSitesAndPromises(t *testing.T) {
	f := newFolder(t)
	f.has(f.init("c@West a@east b@east"), "first site is east", "both-sites (chosen)", "castor site revive east")
	check.Equal(t, "both sites", f.broker("c"), "west east 2 0")
	f.has(f.init("c a b -promise first-site"), "first-site (chosen)")
	check.Equal(t, "the first site", f.broker("a"), "east east 1 2")
	check.Equal(t, "a renewal", strings.Count(f.init("-renew"), "/install certificate\n"), 3)
	check.Equal(t, "a replacement", strings.Count(f.init("a b d"), "/install"), 1)
	check.Equal(t, "the replacement", f.broker("d"), "west east 1 2")
	f.init("a b d e@east g@west")
	check.Equal(t, "five hosts", f.broker("g"), "west east 1 3")
	f.init("a b d e g -set inSyncReplicas=2")
	f.init("-renew")
	check.Equal(t, "the operator's rule", f.broker("g"), "west east 1 2")
	f.has(f.init("a b d g h@west"), "first site is west")
	check.Equal(t, "a move", f.broker("a"), "east west 1 2")
}

func TestInitRefusesSitesThatCannotKeepThePromise(t *testing.T) {
	f := newFolder(t)
	for line, want := range map[string]string{
		"a@e b@e c@w d@w":             "equally many",
		"a@e b@e c@e":                 "want two sites",
		"a@e b@n c@w":                 "want two sites",
		"a@e b@e c":                   "c has no site",
		"a@e b@e c@":                  "want HOST@SITE",
		"a@e b@e c@w@x":               "want HOST@SITE",
		"a@e b@e c@$(w)":              "want HOST@SITE",
		"a@e b@w":                     "two hosts",
		"a b c -promise first-site":   "needs two sites",
		"a@e b@e c@w -promise east":   "-promise must be",
		"a@e b@e c@w -set sites=a@w,": "but host, hosts, sites",
	} {
		f.refuses(line, want)
	}
	f.init("a@e b@e c@w")
	f.refuses("a b@w c", "cannot change")
	f.refuses("a b c d e", "d has no site")
}

func TestReviveTakesTheFlagThatSkipsItsQuestion(t *testing.T) {
	commands := SiteCommands(cli.Env{Stderr: io.Discard})
	revive := commands[slices.IndexFunc(commands, func(c cli.Command) bool { return c.Name == "revive" })]
	err := revive.Run(t.Context(), strings.Fields("west -yes -timeout 0")) // It ends before it connects.
	check.Equal(t, "the error", fmt.Sprint(err), "-timeout must be above 0")
}

// inSites returns a cluster with a and b in east, and c in west.
func inSites() (view, []status.ReplicaStatus) {
	v := healthy()
	replicas := v.Groups[0].Replicas
	for i, zone := range []string{"east", "east", "west"} {
		replicas[i].Zone, replicas[i].State.Config["minInSyncZones"], replicas[i].State.WasInSync = zone, "2", true
	}
	return v, replicas
}

func TestOnlyASiteThatIsAloneIsRevived(t *testing.T) {
	type replicas = []status.ReplicaStatus
	for i, c := range []struct {
		change     func(replicas)
		site, want string
	}{
		{func(replicas) {}, "west", "east still serves"},
		{func(replicas) {}, "east", "no site is lost"},
		{func(r replicas) { r[0].State.Table["minInSyncReplicas"] = "4" }, "east", "<nil>"},
		{func(replicas) {}, "north", "2 in east and 1 in west"},
		{func(r replicas) { r[2].Error = "down" }, "west", "no running replica"},
		{func(r replicas) { r[2].Error = "down" }, "east", "<nil>"},
		{func(r replicas) { r[2].InSync = new(false) }, "east", "<nil>"},
		{func(r replicas) { r[0].Error, r[1].InSync = "down", nil }, "west", "east still serves"},
		{func(r replicas) { r[0].Error, r[1].Error = "down", "down" }, "west", "<nil>"},
	} {
		v, r := inSites()
		c.change(r)
		err := v.checkRunning(c.site)
		if err == nil {
			err = v.checkAlone(c.site)
		}
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("case %d: got %v, want %q", i, err, c.want)
		}
	}
}

func TestASiteIsCompleteOnlyUnderThePromise(t *testing.T) {
	for name, change := range map[string]func(site []status.ReplicaStatus){
		"":              func([]status.ReplicaStatus) {},
		"the first":     func(r []status.ReplicaStatus) { r[0].State.Config["minInSyncZones"] = "1" },
		"suspended":     func(r []status.ReplicaStatus) { r[0].State.Table["minInSyncZones"] = "1" },
		"still copying": func(r []status.ReplicaStatus) { r[0].State.WasInSync = false },
		"a risk":        func([]status.ReplicaStatus) {},
		"one is down":   func(r []status.ReplicaStatus) { r[1].Error = "down" },
	} {
		v, r := inSites()
		r[0].State.NewestRecordMs, r[1].State.WasInSync = 5000, false
		change(r)
		site, _ := split(v.Groups[0], "east")
		text, isComplete := describeLoss(site, name == "a risk", time.UTC)
		check.Equal(t, name, isComplete, name == "")
		check.Equal(t, text, strings.Contains(text, "may lack"), name != "")
		check.Equal(t, text, strings.Contains(text, "1970-01-01T00:00:05Z"), true)
	}
}
