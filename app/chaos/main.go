package chaos

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/cli"
)

// plan describes the rounds to run.
type plan struct {
	faults, secondFaults []fault
	rounds, producers    int
	pause, down, between time.Duration
	externalCommand      string
	pairs                bool
}

// Main runs the command castor chaos.
func Main(ctx context.Context, args []string, out io.Writer) (err error) {
	var p plan
	var o clusterOptions
	fs := flag.NewFlagSet("castor chaos", flag.ContinueOnError)
	names := fs.String("faults", "", "faults to inject, separated by commas; all in turn if empty")
	list := fs.Bool("list", false, "list the faults and exit")
	asJSON := fs.Bool("json", false, "with -list, print a line of JSON for each fault")
	keys := fs.String("set", "", "key=value pairs for every broker, separated by commas")
	fs.StringVar(&o.dir, "dir", "", "directory of the cluster; if empty, a temporary one that is kept after a failure")
	fs.StringVar(&o.mode, "mode", "controller",
		"controller, dledger, container, async-master, sync-master, acting-master, "+
			"three-sites, two-sites or two-sites-alone")
	fs.IntVar(&p.rounds, "rounds", 8, "number of rounds, with one fault each")
	fs.IntVar(&p.producers, "producers", 4, "number of producers, each with a queue of its own")
	fs.DurationVar(&p.pause, "pause", 2*time.Millisecond, "pause of a producer after each acknowledgement")
	fs.DurationVar(&p.down, "down", time.Second, "least duration of a fault")
	fs.DurationVar(&p.between, "between", 0, "pause before a fault; 31s lets official clients refresh their routes")
	fs.DurationVar(&o.delay, "delay", 0, "one-way delay of every link to a server; with sites, added between them")
	fs.BoolVar(&p.pairs, "pairs", false, "inject a second, random one of the faults shortly after each one")
	fs.StringVar(&p.externalCommand, "load", "", "an additional producer such as tests/clients/interop/java/load.py; "+
		`it gets the name server and a topic, and prints "ok BODY" or "fail REASON" for each send`)
	soakTime := fs.Duration("soak", 0, "instead of rounds, run every kind of message on small disks for this long, "+
		"and check that no resource grows; only -dir and -set apply")
	if err := cli.Parse(fs, args); err != nil {
		return err
	}
	switch {
	case *asJSON && !*list:
		return errors.New("-json needs -list")
	case *asJSON:
		for _, f := range knownFaults(o.mode) {
			printf(out, "%s", cli.JSONLine(cli.Object{"name": f.name, "description": f.description}))
		}
		return nil
	case *list:
		for _, f := range knownFaults(o.mode) {
			printf(out, "%-19s %s\n", f.name, f.description)
		}
		return nil
	case runtime.GOOS != "linux":
		return errors.New("this command needs Linux")
	case p.producers < 1:
		return errors.New("-producers must be at least 1")
	case o.delay < 0:
		return errors.New("-delay must not be negative")
	case isSet(fs, "soak"):
		o.brokerKeys = parseKeys(*keys)
		return soakMain(ctx, fs, args, *soakTime, o, out)
	}
	p.faults, err = selectFaults(knownFaults(o.mode), *names)
	if err != nil {
		return err
	}
	p.faults, err = faultsOfMode(o.mode, p.faults)
	if err != nil {
		return err
	}
	needsOwnNetwork := siteLayouts[o.mode] != nil || o.delay > 0
	if needsOwnNetwork && os.Getenv(networkVariable) == "" {
		_, err := rerunInNamespaces(ctx, args, true, out)
		return err
	}
	if len(ofKind(p.faults, smallDisks)) > 0 && os.Getenv(namespaceVariable) == "" {
		started, err := rerunInNamespaces(ctx, args, false, out)
		if started || *names != "" {
			return err
		}
		printf(out, "skipping the full-disk faults, which need user namespaces: %v\n", err)
		p.faults = ofKind(p.faults, direct, keptTopics, simulatedNetwork)
	}
	o.brokerKeys = parseKeys(*keys)
	return runPlan(ctx, p, o, out)
}

func parseKeys(pairs string) map[string]string {
	keys := map[string]string{}
	for pair := range strings.SplitSeq(pairs, ",") {
		if key, value, ok := strings.Cut(pair, "="); ok {
			keys[key] = value
		}
	}
	return keys
}

// runPlan runs each part of a plan on a new cluster.
func runPlan(ctx context.Context, p plan, o clusterOptions, out io.Writer) (err error) {
	o.binary, err = os.Executable()
	if err != nil {
		return err
	}
	root := o.dir
	temporary := o.dir == ""
	if temporary {
		if root, err = os.MkdirTemp("", "castor-chaos-"); err != nil {
			return err
		}
	}
	for _, part := range p.split() {
		o.dir = root
		o.kind = part.faults[0].kind
		if len(part.faults) < len(p.faults) {
			o.dir = filepath.Join(root, cmp.Or(string(o.kind), "direct"))
		}
		printf(out, "%s mode, %d brokers, files in %s\n", o.mode, o.replicas(), o.dir)
		if err := runCluster(ctx, part, o, out); err != nil {
			return err
		}
	}
	if temporary {
		return os.RemoveAll(root)
	}
	return nil
}

// split divides a plan by kind of cluster, with rounds in proportion to the number of faults.
func (p plan) split() (parts []plan) {
	faultCount := 0
	roundCount := 0
	for _, kind := range []clusterKind{direct, smallDisks, keptTopics, simulatedNetwork} {
		part := p
		part.faults = ofKind(p.faults, kind)
		part.secondFaults = slices.DeleteFunc(ofKind(p.faults, direct, kind), func(f fault) bool { return f.lengthy })
		faultCount += len(part.faults)
		part.rounds = p.rounds*faultCount/len(p.faults) - roundCount
		roundCount += part.rounds
		if part.rounds > 0 {
			parts = append(parts, part)
		}
	}
	return parts
}

func ofKind(all []fault, kinds ...clusterKind) []fault {
	return slices.DeleteFunc(slices.Clone(all), func(f fault) bool { return !slices.Contains(kinds, f.kind) })
}

// faultsOfMode returns those of the faults that apply to a topology.
func faultsOfMode(mode string, selected []fault) ([]fault, error) {
	switch {
	case fixedModes[mode] != nil:
		selected = fixedRoleFaults(selected)
	case hostedFaults[mode] != nil:
		selected = namedFaults(selected, hostedFaults[mode])
	case mode != "controller" && siteLayouts[mode] == nil:
		return nil, fmt.Errorf("there is no mode %q; castor chaos -h lists them", mode)
	}
	if len(selected) == 0 {
		return nil, fmt.Errorf("none of the faults applies to mode %s", mode)
	}
	return selected, nil
}

func knownFaults(mode string) []fault {
	if siteLayouts[mode] != nil {
		return siteFaults(mode)
	}
	return faults
}

func selectFaults(faults []fault, names string) (selected []fault, err error) {
	if names == "" {
		return faults, nil
	}
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(faults, func(f fault) bool { return f.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no fault %q; castor chaos -list shows them", name)
		}
		selected = append(selected, faults[i])
	}
	return selected, nil
}
