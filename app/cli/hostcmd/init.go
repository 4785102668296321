package hostcmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/backupcmd/location"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster"
)

// initOptions are the arguments of castor init.
type initOptions struct {
	dir      string
	hosts    []string
	group    string     // The broker group of the hosts, or empty.
	sites    host.Sites // Those that the command line names.
	promise  string
	address  netip.Addr // The zero value keeps the one that the folder has.
	settings map[string]string
	renew    bool
	beside   string           // The name servers of a running cluster, or empty.
	admin    auth.Credentials // The super user of a new cluster. If it is empty, one is made up.
	warnings []string
	hint     string // It ends an error about the hosts or their sites.
	// These name the operator's own files, or are empty. In cert and key, hostMark stands for each host.
	cert, key, authority string

	from       location.Options // Its path is empty without -from.
	formerKeys string           // The keys of the passwords in that backup.
	newGroups  files            // The files of the further broker groups of a copy.
}

const hostMark = "{host}"

// InitCommand returns castor init, which runs in env.
func InitCommand(env cli.Env) cli.Command {
	return cli.Command{
		Name: "init", Operands: "[HOST]...", Brief: "write the files of a protected cluster, one folder for each host",
		Details: `It can be repeated with other hosts or flags, and then keeps the secret, the users and the authority.
The first host creates the cluster. To grow a single server, name that one first.
To add a broker group, name its new hosts and give -group. Each run names the hosts of one broker group.
For two data centres, name each host as HOST@SITE. The site with most hosts has the master.
With -from and no hosts, it prints the steps that restore the cluster from a backup. With other hosts and a new -dir,
it does so for a copy, which has its own secrets and changes nothing in the original.`,
		Example: "castor init mq0 mq1 mq2 -address 10.0.0.10\ncastor init -renew\n" +
			"castor init mq3 mq4 mq5 -group broker-b\n" +
			"castor init mq0@east mq1@east mq2@west -promise first-site -name mq.example.com\n" +
			"castor init drill0 drill1 drill2 -dir drill -from backups\n" +
			"castor init mq0 mq1 mq2 -beside 'ns0:9876;ns1:9876'",
		Run: func(ctx context.Context, args []string) error {
			o, err := parseInit(args)
			if err != nil {
				return err
			}
			if o.from.Path != "" {
				steps, err := initFromBackup(ctx, o, time.Now())
				if err != nil {
					return err
				}
				return env.Print(steps)
			}
			if o.beside != "" {
				if err := o.joinNeighbor(ctx, env); err != nil {
					return fmt.Errorf("-beside: %w", err)
				}
			}
			c, err := planCluster(o, time.Now())
			if err != nil {
				return err
			}
			if err := c.write(); err != nil {
				return err
			}
			return env.Print(c.instructions())
		},
	}
}

func parseInit(args []string) (o initOptions, err error) {
	o.settings = map[string]string{}
	fs := flag.NewFlagSet("castor init", flag.ContinueOnError)
	fs.StringVar(&o.dir, "dir", "cluster", "the `folder` to write")
	fs.StringVar(&o.group, "group", "", "the `name` of a further broker group, which these hosts run")
	fs.Func("address", "a free `IP` of the hosts' network, which moves to a ready host", func(s string) error {
		o.address, err = netip.ParseAddr(s)
		if err != nil || !o.address.IsGlobalUnicast() || o.address.Zone() != "" {
			return errors.New(
				"want an IP address of the hosts' network, without a port or a mask, as the floating IP of -address")
		}
		return nil
	})
	fs.Func("name", "one DNS `name` that leads gRPC clients to all hosts, for every certificate", func(s string) error {
		o.settings["dnsName"] = s
		return nil
	})
	cli.MapFlag(fs, "set", "a further setting of the hosts, as `key=value`", func(s string) error {
		key, value, ok := strings.Cut(s, "=")
		derived := []string{"", "host", "hosts", "controllerHosts", "sites", "brokerIP2", "broker.brokerIP2"}
		if !ok || slices.Contains(derived, key) {
			return errors.New("want key=value, for any setting but host, hosts, sites, controllerHosts and brokerIP2")
		}
		o.settings[key] = value
		return nil
	})
	fs.Func("beside", "join the running cluster of these name `servers`, for castor topic move", func(s string) error {
		o.beside = s
		if len(cluster.SplitAddrs(s)) == 0 {
			return errors.New("want HOST:PORT of every name server")
		}
		return nil
	})
	fs.StringVar(&o.promise, "promise", "",
		"`where` an acknowledged message is: "+bothSites+" (at first) or "+firstSite)
	fs.BoolVar(&o.renew, "renew", false, "issue new certificates for all hosts, by default those of the folder")
	fs.StringVar(&o.cert, "cert", "", "your own certificate chain, PEM; "+hostMark+" in the `path` is each host")
	fs.StringVar(&o.key, "key", "", "its private key, PEM without a password; the `path` may have "+hostMark+" too")
	fs.StringVar(&o.authority, "ca", "", "the `path` of its authority, unless the system trusts that")
	fs.StringVar(&o.from.Path, "from", "", "restore from this `backup`: a folder, a bucket or one of its runs")
	o.from.KeyFlag(fs)
	words, err := cli.ParseOperands(fs, args, "[HOST]...")
	if err != nil {
		return o, err
	}
	if o.from != (location.Options{}) {
		o.hosts = host.SplitHosts(strings.Join(words, " "))
		return o, cmp.Or(o.checkFrom(), o.check())
	}
	if len(words) == 0 {
		shared, _ := readFiles(o.dir, settingsFile) // Without a readable file there are no hosts.
		values, _ := valuesOf(shared[settingsFile])
		if words = host.SplitHosts(values["hosts"]); !o.renew || len(words) == 0 {
			return o, fmt.Errorf("usage: castor init HOST... [FLAGS]; only -renew can take the hosts from %s", o.dir)
		}
	}
	words = host.SplitHosts(strings.Join(words, " "))
	o.hosts, o.sites, err = host.ParseSites(words)
	if err == nil {
		err = host.CheckHosts(o.hosts)
	}
	o.hint = userHint(words)
	if err != nil {
		return o, fmt.Errorf("%w%s", err, o.hint)
	}
	for _, h := range o.hosts {
		if fs.Lookup(h) != nil {
			o.warnings = append(o.warnings, fmt.Sprintf("%s is taken as a host; did you mean -%[1]s?", h))
		}
	}
	return o, o.check()
}

// userHint explains the form HOST@SITE if the words may have the form USER@HOST of ssh: no site has two hosts.
func userHint(words []string) (hint string) {
	seen := map[string]bool{}
	for _, word := range words {
		name, site, hasSite := strings.Cut(word, host.SiteMark)
		if hasSite && seen[site] {
			return ""
		} else if hasSite && hint == "" {
			hint = fmt.Sprintf("; %.80q means the host %.80q in the site %.80q, so leave out a user of ssh",
				word, name, site)
		}
		seen[site] = true
	}
	return hint
}

func (o *initOptions) check() error {
	switch {
	case o.dir == "":
		return errors.New("-dir is empty")
	case !slices.Contains([]string{"", bothSites, firstSite}, o.promise):
		return fmt.Errorf("-promise must be %s or %s, not %.80q", bothSites, firstSite, o.promise)
	case (o.cert == "") != (o.key == ""):
		return errors.New("give both -cert and -key, or neither")
	case o.authority != "" && o.cert == "":
		return errors.New("-ca needs -cert and -key")
	case o.renew && o.cert != "":
		return errors.New("-cert replaces the certificates by itself; leave -renew out")
	case o.group != "" && !groupName.MatchString(o.group):
		return fmt.Errorf("-group needs a name of letters, digits and any of _.-, not %.80q", o.group)
	case o.group != "" && o.beside != "":
		return errors.New("-beside is for the first hosts; a further broker group gets their name servers")
	}
	return o.checkFolders()
}

// checkFrom leaves the number of hosts to the backup, which may have several broker groups.
func (o *initOptions) checkFrom() error {
	switch {
	case o.from.Path == "":
		return errors.New("-backup-key needs -from")
	case o.group+o.beside != "":
		return errors.New("-from takes the broker groups from the backup; leave -group and -beside out")
	case strings.Contains(strings.Join(o.hosts, ""), host.SiteMark):
		return errors.New("each host of a copy gets the site of a former host; name it without one")
	}
	return nil
}

// checkFolders fails for a host whose folder would not be one of its own within the cluster's.
func (o *initOptions) checkFolders() error {
	for _, h := range o.hosts {
		isTaken := slices.Contains(sharedFiles(), h) || h == groupsFolder
		if isTaken || !filepath.IsLocal(h) || strings.ContainsAny(h[:1], ".-") {
			return fmt.Errorf("%q cannot be the name of a host's folder; use another name of that host", h)
		}
	}
	return nil
}

// instructions says what to do with the folder.
func (c *clusterFiles) instructions() string {
	var b strings.Builder
	dir := c.options.dir
	fmt.Fprintf(&b, "The folder %s holds the cluster's secrets. Keep it, and keep it private.\n", dir)
	changed := c.changed
	switch {
	case c.restoration != "":
		b.WriteString(c.restoration)
		changed = nil
	case len(changed) == 0:
		b.WriteString("The folders of all hosts were up to date.\n")
	default:
		b.WriteString("\nWith Castor's package on each host, run:\n")
	}
	for _, h := range changed {
		fmt.Fprintf(&b, "  %v && %v\n", cmdline.Build("scp -r %s %s:", filepath.Join(dir, h.name), bracketed(h.name)),
			cmdline.Build("ssh %s sudo %s/install", h.name, h.name).With(h.argument))
	}
	if c.hostsDiffer || c.groupHostsDiffer {
		b.WriteString("\nA running cluster takes an added host by itself, " +
			"and a replacement with castor host replace OLD NEW.\n")
	}
	if c.hostsDiffer {
		b.WriteString("New hosts only join a cluster. If none has run yet, repeat this command with -set addedHosts=\n")
	}
	b.WriteString(c.describeSites())
	abs, _ := filepath.Abs(dir) // The files were written, so there is a working directory.
	fmt.Fprintf(&b, "\nFor castor and mqadmin on this machine:\n  %v\n  castor status -wait 2m\n",
		cmdline.Build("export %s=%s", cli.ProfileVariable, filepath.Join(abs, profileFile)))
	if c.addedGroup != "" {
		fmt.Fprintf(&b, "  %v\n", cmdline.Build("castor group add %s", c.addedGroup))
	}
	if c.isBeside() {
		b.WriteString(besideInstructions(c.settings, c.shared[authorityKeyFile] != nil && c.options.cert == ""))
	} else {
		b.WriteString(c.forApplications(abs))
	}
	for _, warning := range c.warnings {
		fmt.Fprintf(&b, "\nWarning: %s\n", warning)
	}
	for _, group := range append([]*clusterFiles{c}, c.further...) {
		for _, h := range group.options.hosts {
			if names := group.uncovered(h); len(names) > 0 {
				fmt.Fprintf(&b, "\nWarning: the certificate of %s does not cover %s.\n"+
					"Clients that check names, such as gRPC clients, fail there, and castor status does not notice.\n",
					h, strings.Join(names, " or "))
			}
		}
	}
	return b.String()
}

// forApplications says how to connect. abs is the folder. It names one endpoint, because the official gRPC clients
// for Python and Node.js cannot use a list.
func (c *clusterFiles) forApplications(abs string) string {
	entries := c.options.hosts
	if c.file.FloatingIP.IsValid() {
		entries = []string{c.file.FloatingIP.String()}
	}
	endpoint := cmp.Or(c.file.DNSName, entries[0])
	var warning string
	if len(entries) > 1 && c.file.DNSName == "" {
		warning = fmt.Sprintf("\nWarning: gRPC clients depend on the host %s, because some cannot use a list.\n"+
			"Give all hosts one DNS name, and repeat this command with -name NAME.\n", endpoint)
	}
	trust := "signed by an authority that the system trusts"
	if c.shared[authorityFile] != nil {
		trust = "trust " + filepath.Join(abs, authorityFile)
	}
	tls := map[string]string{"enforcing": "required; " + trust, "permissive": "optional; " + trust, "disabled": "off"}
	return fmt.Sprintf(`
For applications:
  name servers    %s
  gRPC endpoints  %s
  TLS             %s
  access key      %s, whose secret key is in %s; castor user create adds others
`, c.file.NameServers(entries...), c.file.Endpoints(endpoint), tls[c.file.TLSMode()], c.adminName,
		filepath.Join(abs, adminFile)) + warning
}

// bracketed returns a host as scp needs it.
func bracketed(host string) string {
	if strings.Contains(host, ":") {
		return "[" + host + "]"
	}
	return host
}
