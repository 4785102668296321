package hostcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
)

// RotateCommands returns the subcommands of castor rotate, which run in env.
func RotateCommands(env cli.Env) []cli.Command {
	all := subjects()
	commands := make([]cli.Command, len(all))
	for i, s := range all {
		c := cli.Command{Name: s.name, Brief: s.brief, Details: cmp.Or(s.details, rotateDetails), Example: s.command}
		ownFlags := (*tool).yesFlag
		if s == &authoritySubject {
			ownFlags = (*tool).finishFlags
		}
		run := func(t *tool, ctx context.Context, _ []string) error {
			return (&rotator{tool: t, subject: s}).run(ctx)
		}
		commands[i] = bind(env, "rotate", run, time.Minute, c, ownFlags)
	}
	return commands
}

const rotateDetails = "It works on the folder of CASTOR_PROFILE, and reaches each host by ssh HOST sudo.\n" +
	"It restarts no server. After an interruption, repeat it."

func (t *tool) finishFlags(flags *flag.FlagSet) {
	t.yesFlag(flags)
	flags.BoolVar(&t.finish, "finish", false, "go on, because every client has the ca.pem of the first run")
}

// rotator carries out one rotation in the cluster's folder and on its hosts.
type rotator struct {
	*tool
	*subject

	dir    string
	shared files    // Those of the folder at the start of the command.
	hosts  []string // Those of all broker groups.
	state  rotation
}

func (r *rotator) run(ctx context.Context) error {
	if err := r.readFolder(); err != nil {
		return err
	}
	lock, err := vfs.OS{}.Lock(filepath.Join(r.dir, ".lock"))
	if err != nil {
		return fmt.Errorf("another castor rotate may be working on %s: %w", r.dir, err)
	}
	defer lock.Close()
	isNew, err := r.readState()
	if err == nil {
		err = r.checkCluster(ctx)
	}
	if err == nil && isNew {
		err = r.begin(ctx)
	}
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	stopped, err := r.takeSteps(ctx)
	switch {
	case err != nil:
		return fmt.Errorf("%w\nThe cluster works meanwhile. Remove the cause, and repeat this command", err)
	case stopped:
		r.printf("Now give %s to every client. It has both authorities.", filepath.Join(r.dir, authorityFile))
		r.printf("Only when all clients use it, run: castor rotate authority -finish")
		return nil
	}
	if err := cmp.Or(os.Remove(r.path(r.dir)), vfs.OS{}.SyncDir(r.dir)); err != nil {
		return err
	}
	return r.Print(fmt.Sprintf("The rotation is finished. %s\n", r.closing))
}

// readFolder reads the folder that has the tool's profile.
func (r *rotator) readFolder() (err error) {
	profile := cli.ProfilePath(r.Getenv)
	r.dir = filepath.Dir(profile)
	r.shared, err = readFiles(r.dir, sharedFiles()...)
	if err != nil {
		return err
	}
	if profile == "" || r.shared[settingsFile] == nil {
		return fmt.Errorf("set %s to the profile in the folder that castor init has written", cli.ProfileVariable)
	}
	groups, err := readGroups(r.dir)
	r.hosts = hostsIn(r.shared[settingsFile])
	firstHostsErr := host.CheckHosts(r.hosts)
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		r.hosts = append(r.hosts, hostsIn(groups[name])...)
	}
	return cmp.Or(err, firstHostsErr, (&initOptions{hosts: r.hosts}).checkFolders())
}

// readState reads an unfinished rotation, or plans a new one.
func (r *rotator) readState() (isNew bool, _ error) {
	text, err := os.ReadFile(r.path(r.dir))
	if err == nil {
		if json.Unmarshal(text, &r.state) != nil || !r.isWhole() {
			return false, fmt.Errorf("%s is damaged; remove it, and begin again", r.path(r.dir))
		}
		return false, r.checkUntouched()
	} else if !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	for _, other := range subjects() {
		// The authority can wait for the clients for weeks, and no other rotation depends on it.
		if _, err := os.Stat(other.path(r.dir)); err == nil && other != &authoritySubject {
			return false, fmt.Errorf("%s is unfinished; repeat it first", other.command)
		}
	}
	settings, _ := valuesOf(r.shared[settingsFile]) // readFolder has found hosts in it.
	switch {
	case r.finish:
		return false, errors.New("no new authority waits for the clients; begin without -finish")
	case settings["authKeyPath"]+settings["broker.authKeyPath"] == "": // The hosts derive their key from the secret.
		return false, fmt.Errorf("%s lacks %s; repeat castor init, and install the folders", r.dir, authKeyFile)
	}
	r.state.Old = files{}
	for _, name := range r.files {
		r.state.Old[name] = r.shared[name]
	}
	r.state.New, err = r.mint(r.state.Old, time.Now())
	if err == nil && !r.isWhole() {
		err = fmt.Errorf("%s is missing or empty", filepath.Join(r.dir, r.files[0]))
	}
	return true, err
}

func (r *rotator) isWhole() bool {
	isMissing := func(name string) bool { return len(r.state.Old[name]) == 0 || len(r.state.New[name]) == 0 }
	return r.state.Done >= 0 && !slices.ContainsFunc(r.files, isMissing)
}

// checkUntouched fails if the folder has got other files since the rotation began, which its next step would destroy.
func (r *rotator) checkUntouched() error {
	states := append(r.steps(&r.state), step{files: r.state.Old})
	for _, name := range r.files {
		isOf := func(s step) bool { return slices.Equal(host.Lines(s.files[name]), host.Lines(r.shared[name])) }
		if !slices.ContainsFunc(states, isOf) {
			return fmt.Errorf("%s has changed since the rotation began; put it back, or remove %s to give up",
				filepath.Join(r.dir, name), r.path(r.dir))
		}
	}
	return nil
}

func (r *rotator) save() error {
	text, _ := json.Marshal(r.state) // Numbers and bytes always encode.
	return host.WritePrivate(r.path(r.dir), text)
}

// checkCluster fails if the cluster has a server that the rotation would leave behind.
func (r *rotator) checkCluster(ctx context.Context) error {
	v, err := r.look(ctx)
	if err != nil {
		return err
	}
	var addrs []string
	for _, g := range v.Groups {
		for _, replica := range g.Replicas {
			addrs = append(addrs, replica.Addr)
		}
	}
	for _, q := range v.Quorums {
		addrs = append(addrs, q.Addrs()...)
	}
	for _, addr := range addrs {
		if !slices.ContainsFunc(r.hosts, func(h string) bool { return isOn(addr, h) }) {
			return fmt.Errorf("the server %s is on no host of %s; "+
				"use the present folder, or finish castor host replace", addr, r.dir)
		}
	}
	return v.checkLeaders()
}

// begin checks that every host can take the rotation, asks, and records it.
func (r *rotator) begin(ctx context.Context) error {
	steps := r.steps(&r.state)
	names := files{}
	for _, s := range steps {
		for name := range s.files {
			names[name] = nil
		}
		if s.issues {
			maps.Copy(names, files{certFile: nil, keyFile: nil})
		}
	}
	for _, h := range r.hosts {
		if err := r.deliver(ctx, h, names, 0); err != nil {
			return err
		}
	}
	if r.subject == &innerSubject {
		if err := r.checkInner(ctx); err != nil {
			return err
		}
	}
	if !r.yes {
		plan := fmt.Sprintf("The %d hosts of %s will:", len(r.hosts), r.dir)
		for _, s := range steps {
			plan += "\n  " + s.what
		}
		if err := r.Confirm(ctx, func() string { return plan }); err != nil {
			return err
		}
	}
	return r.save()
}

// takeSteps takes the steps that are left, unless one has to wait for the clients.
func (r *rotator) takeSteps(ctx context.Context) (stopped bool, _ error) {
	steps := r.steps(&r.state)
	isInner := r.subject == &innerSubject
	if isInner && r.state.Done == 0 {
		if err := r.addInnerPassword(ctx); err != nil {
			return false, err
		}
	}
	// The clients cannot have a file that the first step has yet to bring to all hosts.
	clientsAreReady := r.finish && r.state.Done > 0
	for r.state.Done < len(steps) {
		s := steps[r.state.Done]
		if s.awaitsClients && !clientsAreReady {
			return true, nil
		}
		if err := r.take(ctx, s); err != nil {
			return false, err
		}
		r.printf("All %d hosts %s.", len(r.hosts), s.what)
		r.state.Done++
		if err := r.save(); err != nil {
			return false, err
		}
	}
	if isInner {
		return false, r.endInnerPassword(ctx)
	}
	return false, nil
}

// take writes the files of a step into the folder, and then brings them to the hosts.
func (r *rotator) take(ctx context.Context, s step) error {
	if err := writeFiles(r.dir, s.files); err != nil {
		return err
	}
	own := make([]files, len(r.hosts))
	for i, h := range r.hosts {
		var err error
		own[i], err = r.writeHost(h, s)
		if err != nil {
			return fmt.Errorf("update the folder of %s: %w", h, err)
		}
	}
	errs := make([]error, len(r.hosts))
	if s.together {
		cluster.Parallel(r.hosts, func(i int, h string) { errs[i] = r.deliver(ctx, h, own[i], r.timeout) })
		return errors.Join(errs...)
	}
	for i, h := range r.hosts {
		if err := r.deliver(ctx, h, own[i], r.timeout); err != nil {
			return err
		}
	}
	return nil
}

// writeHost writes the files of a step into the folder of a host, and returns them.
func (r *rotator) writeHost(name string, s step) (files, error) {
	dir := filepath.Join(r.dir, name)
	own := maps.Clone(s.files)
	delete(own, authorityKeyFile)
	if s.issues {
		former, err := readFiles(dir, certFile)
		if err != nil {
			return nil, err
		}
		issued, err := reissue(former[certFile], s.files, time.Now())
		if err != nil {
			return nil, err
		}
		maps.Copy(own, issued)
	}
	return own, writeFiles(dir, own)
}

func (r *rotator) roster(ctx context.Context) (*adminclient.Roster, error) {
	roster, err := r.client.Roster(ctx)
	if err != nil {
		return nil, err
	}
	return roster, adminclient.ForEach(roster.Missing, adminclient.Broker.Masterless)
}
