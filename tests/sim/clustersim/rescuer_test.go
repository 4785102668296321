package clustersim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/clustercmd"
	"github.com/castor-mq/castor/app/cli/hostcmd"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/savedfile"
)

// This file has the operator of a disaster, who runs the real commands, and only those that the status or a fenced
// server names. It also does for the controllers what castor server does on each host.

// rescuerHost can be cut off from a site, unlike operatorHost.
var rescuerHost = host(103)

const resendCommand = "castor site resend"

// commandSyntax finds the command in the next step of a status.
var commandSyntax = regexp.MustCompile("`(castor [^`]+)`|run (mqadmin .+)$")

func (d *disaster) readStatus() *status.Status {
	st, err := status.Read(context.Background(), d.rescuer.admin, status.Options{})
	must(err)
	return st
}

// nextCommand returns the command of a rescue with which a status ends, or "".
func nextCommand(st *status.Status) string {
	if found := commandSyntax.FindStringSubmatch(st.Next.Text); found != nil && st.NeedsRescue {
		return found[1] + found[2]
	}
	return ""
}

// shell runs a command line, and answers its question with yes.
func (d *disaster) shell(ctx context.Context, line string) (output string, ok bool) {
	var out strings.Builder
	words := strings.Fields(strings.Replace(line, "castor admin", "mqadmin", 1))
	if words[0] == "mqadmin" {
		text, err := d.rescuer.mqadmin("%s", strings.Join(words[1:], " "))
		return fmt.Sprint(text, err), err == nil
	}
	env := cli.Env{
		Getenv: func(name string) string { return map[string]string{"NAMESRV_ADDR": namesrvAddr}[name] },
		Stdin:  strings.NewReader(""), Stdout: &out, Stderr: &out, Net: d.net.Endpoint(rescuerHost),
	}
	castor := cli.Command{Name: "castor", Sub: append(clustercmd.Commands(env),
		cli.Command{Name: "site", Sub: append(hostcmd.SiteCommands(env), clustercmd.SiteResendCommand(env))})}
	if words[1] == "config" {
		words = append(words, "-yes")
	}
	exitCode := castor.Main(ctx, words[1:], &out, &out)
	return out.String(), exitCode == 0
}

// rejoin runs castor site rejoin on the host of a fenced broker. The command reads real files, so the store is
// copied out of the simulated disk.
func (d *disaster) rejoin(b *server) {
	root := b.disk.root
	out := b.disk.savedDir()
	must(errors.Join(os.RemoveAll(root), os.RemoveAll(out), os.MkdirAll(out, 0o700)))
	earlier, _ := b.disk.mem.ReadDir(out) // It is missing before the first time.
	for _, entry := range earlier {
		path := filepath.Join(out, entry.Name())
		must(os.WriteFile(path, check.Must(b.disk.mem.ReadFile(path)), 0o600))
	}
	for name, data := range b.disk.files() {
		must(os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o700))
		must(os.WriteFile(filepath.Join(root, name), data, 0o600))
	}
	keys := d.brokerKeys(&process{server: b, root: root})
	var properties []byte
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		properties = conf.AppendProperty(properties, key, keys[key])
	}
	must(os.WriteFile(out+".conf", properties, 0o600))
	text, ok := d.shell(context.Background(), fmt.Sprintf("castor site rejoin -c %s.conf -o %[1]s", out))
	d.event("castor site rejoin on %s: %s", b, text)
	if !ok {
		return
	}
	emptied := newDisk(root, ampleSpace)
	left, err := os.ReadDir(root)
	must(err)
	for _, entry := range left {
		if path := filepath.Join(root, entry.Name()); entry.Type().IsRegular() {
			emptied.put(path, check.Must(os.ReadFile(path)))
		}
	}
	made, err := filepath.Glob(out + "/*.jsonl")
	must(err)
	d.locked(func() {
		for _, path := range made {
			emptied.put(path, check.Must(os.ReadFile(path)))
		}
		d.exerciseLocked(fencedHostRejoins)
		b.disk = emptied
		b.fenced = false
	})
	d.release(b)
}

// savedOrders returns the orders in the saved files of a disk.
func (d *disk) savedOrders() orders {
	all := orders{}
	for _, dir := range []string{d.root, d.savedDir()} {
		entries, _ := d.mem.ReadDir(dir) // Either may be missing.
		for _, entry := range entries {
			if savedfile.IsName(entry.Name()) {
				maps.Copy(all, ordersIn(check.Must(d.mem.ReadFile(filepath.Join(dir, entry.Name())))))
			}
		}
	}
	return all
}

// savedDir is where castor site rejoin writes. The folder above the store is that of all servers of a run.
func (d *disk) savedDir() string { return d.root + "-saved" }

// forgetQuorum empties the folder of a controller that is down. It then waits to be added to the quorum.
func (d *disaster) forgetQuorum(c *server) {
	d.locked(func() {
		c.disk = newDisk(c.disk.root, ampleSpace)
		c.joinsOnly = true
	})
}

// tendHosts brings the fenced servers of the running hosts back, and adds their controllers to the quorum.
func (d *disaster) tendHosts() {
	for _, i := range d.runningHosts() {
		b, c := d.brokers[i], d.quorum[i]
		if d.isFenced(b) {
			d.rejoin(b)
		}
		if d.isFenced(c) && !d.isFenced(b) {
			d.forgetQuorum(c)
			d.locked(func() { c.fenced = false })
			d.release(c)
		}
	}
	leader, found := d.leader()
	for _, i := range d.runningHosts() {
		self := conf.Peer{ID: fmt.Sprint("n", i), Addr: d.quorum[i].addr}
		var isWaiting bool
		d.locked(func() { isWaiting = d.quorum[i].joinsOnly && d.quorum[i].running() })
		if found && isWaiting && !slices.Contains(leader.Members(), self) {
			members := leader.Members()
			err := d.rescuer.admin.ChangeMembers(context.Background(), leader.Addr, members, append(members, self))
			d.event("%s asks to join the quorum: %v", d.quorum[i], err)
			return
		}
	}
}

// leader returns the leading controller of the newest quorum.
func (d *disaster) leader() (leader cluster.Controller, found bool) {
	var addrs []string
	for _, i := range d.runningHosts() {
		addrs = append(addrs, d.quorum[i].addr)
	}
	for _, view := range d.rescuer.admin.SurveyControllers(context.Background(), addrs) {
		if view.IsLeader && view.Health.Term >= leader.Health.Term {
			leader = view
		}
	}
	return leader, leader.IsLeader
}

func (d *disaster) isFenced(v *server) (fenced bool) {
	d.locked(func() { fenced = v.fenced })
	return fenced
}
