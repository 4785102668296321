package hostcmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/storecmd"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/identity/record"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
)

// lockTimeout covers a start that fails, which the service of a fenced host repeats every six seconds.
const lockTimeout = 10 * time.Second

func rejoinCommand(env cli.Env) cli.Command {
	return cli.Command{
		Name: "rejoin", Example: "castor site rejoin",
		Brief: "on a host of the lost site: save what the revived site lacks, and start anew",
		Details: `It writes the messages that only this host has to a file for castor site resend, and then
empties the store. The host joins the quorum and copies the log when its service starts. It can be
repeated, and then lists the files that still wait.`,
		Run: func(ctx context.Context, args []string) error {
			flags := flag.NewFlagSet("castor site rejoin", flag.ContinueOnError)
			flags.SetOutput(env.Stderr)
			path := flags.String("c", "/etc/castor/castor.conf", "the `file` of this host, or of a broker")
			cli.Long(flags, "c", "config")
			out := flags.String("o", "", "the `folder` for the saved messages; by default the one above the store")
			cli.Long(flags, "o", "output")
			if err := cli.Parse(flags, args); err != nil {
				return err
			}
			t := &tool{Env: env}
			if host.IsFile(*path) {
				return t.rejoinHost(ctx, *path, *out)
			}
			keys, _, err := storecmd.LoadConfig(*path, "")
			if err == nil {
				defer t.listWaiting(keys)
				err = t.saveAndEmpty(ctx, keys, *out)
			}
			if err == nil {
				t.printf("The store is empty. Start the broker, which joins as a new replica.")
			}
			return err
		},
	}
}

func (t *tool) rejoinHost(ctx context.Context, path, out string) (err error) {
	file, err := host.ReadFile(path, cli.ServerDataDir(conf.UserHome(os.LookupEnv)))
	if err != nil {
		return err
	}
	if out != "" {
		out, _ = filepath.Abs(out) // Chdir fails too without a working directory.
	}
	if err := os.Chdir(filepath.Dir(path)); err != nil { // The broker runs there, and may have relative paths.
		return err
	}
	keys, err := file.Broker()
	if err != nil {
		return err
	}
	defer t.listWaiting(keys)
	limited, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	var lock io.Closer
	_ = clock.Retry(limited, pollInterval, func() error {
		if lock, err = file.Lock(); errors.Is(err, vfs.ErrLocked) {
			return err
		}
		return nil
	})
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf(
			"nothing was changed: castor server runs on %s; stop it only if its log says that it is fenced", file.Host)
	} else if err != nil {
		return fmt.Errorf("nothing was changed, because dataDir cannot be locked: %w", err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := t.saveAndEmpty(ctx, keys, out); err != nil {
		return err
	}
	if err := file.ForgetQuorum(); err != nil {
		return fmt.Errorf("%w; run this command again", err)
	}
	t.printf("%s joins the cluster when its service starts, which systemd does by itself unless you have stopped it.\n"+
		"castor status -wait 1h waits until it has copied the log.", file.Host)
	return nil
}

// saveAndEmpty removes a store that a revival has left behind, once its own messages are in a file.
func (t *tool) saveAndEmpty(ctx context.Context, keys *conf.Broker, out string) error {
	cfg, err := broker.StoreConfig(keys)
	if err != nil {
		return err
	}
	folders, _ := cfg.LogDirs()
	folders = append(folders, cfg.Root)
	out, _ = filepath.Abs(cmp.Or(out, filepath.Dir(filepath.Clean(cfg.Root)))) // The store needs that folder too.
	if slices.ContainsFunc(folders, func(dir string) bool { return isInside(out, dir) }) {
		return fmt.Errorf("nothing was changed, because %s is a part of the store, which is emptied", out)
	}
	connection, err := cluster.OpenTool(func(string) string { return "" }, keys)
	if err != nil {
		return err
	}
	defer connection.Close()
	connection.UseNetwork(t.Net)
	from, err := findFork(ctx, adminclient.New(connection.Config), keys)
	if err != nil {
		return fmt.Errorf("nothing was changed, because %w", err)
	}
	tail := newTail(keys.BrokerName, cfg.DelayLevels, out)
	err = store.ReadLog(cfg, vfs.OS{}, func(log *commitlog.Log) error { return tail.Save(ctx, log, from) })
	if err != nil {
		return fmt.Errorf("the store stays as it is, because its messages were not saved: %w", err)
	}
	_ = t.Print(describeTail(tail, from) + "\n")
	if err := recordSaved(cfg.Root, tail.Paths()); err != nil {
		return fmt.Errorf("the store stays as it is, because its broker would not know of the saved messages: %w", err)
	}
	for _, dir := range folders { // The log goes first, so that a repetition saves nothing twice.
		err = cmp.Or(err, host.Empty(dir))
	}
	for _, path := range []string{keys.StorePathEpochFile, keys.StorePathBrokerIdentity} { // They may lie elsewhere.
		err = cmp.Or(err, os.RemoveAll(path))
	}
	return err
}

func isInside(path, dir string) bool {
	path, _ = filepath.EvalSymlinks(path) // A missing folder holds nothing.
	dir, _ = filepath.Abs(dir)
	dir, _ = filepath.EvalSymlinks(dir)
	rel, err := filepath.Rel(dir, path)
	return err == nil && dir != "" && filepath.IsLocal(rel)
}

// unknownFork means that two logs of one history have no epoch in common, so their shared part cannot be found.
const unknownFork = -1

// findFork returns the offset from which the log differs from the group's. It fails unless the group has a master
// from a revival that this store has not seen. A missing epoch file is no evidence of that.
func findFork(ctx context.Context, c *adminclient.Client, keys *conf.Broker) (from int64, _ error) {
	own, err := broker.ReadEpochs(keys.StorePathEpochFile)
	if err != nil {
		return 0, fmt.Errorf("%s cannot be read: %w", keys.StorePathEpochFile, err)
	}
	var leader cluster.Controller
	excludesHost := func(view cluster.Controller) bool {
		return slices.ContainsFunc(view.Health.Excluded, func(addr string) bool { return isOn(addr, keys.BrokerIP1) })
	}
	for _, view := range c.SurveyControllers(ctx, cluster.SplitAddrs(keys.ControllerAddr)) {
		isLater := excludesHost(view) || view.Health.Term >= leader.Health.Term
		if view.IsLeader && isLater && !excludesHost(leader) {
			leader = view
		}
	}
	if !leader.IsLeader {
		return 0, fmt.Errorf("no controller among %q answers as the leader", keys.ControllerAddr)
	}
	stored, _ := record.Load[struct{ Known election.Membership }](vfs.OS{},
		filepath.Join(keys.StorePathRootDir, election.IdentityFile)) // Without it, the epochs alone decide.
	isOwn := func(r body.ReplicaIdentity) bool {
		return isOn(r.BrokerAddress, keys.BrokerIP1) &&
			strings.HasSuffix(r.BrokerAddress, fmt.Sprint(":", keys.ListenPort))
	}
	group, err := c.Replicas(ctx, []string{leader.Addr}, keys.BrokerName)
	switch {
	case err != nil:
		return 0, err
	case election.Generation(group.MasterEpoch) <= election.Generation(cmp.Or(own.Last(), stored.Known.Epoch)):
		return 0, errors.New("no site was revived without this store; just start the server")
	case len(own) == 0 && slices.ContainsFunc(slices.Concat(group.InSyncReplicas, group.NotInSyncReplicas), isOwn):
		return 0, errors.New("the controllers list this broker, so it is not fenced; just start the server")
	case group.MasterAddress == "":
		return 0, fmt.Errorf("%s has no master, so this store may be its last copy", keys.BrokerName)
	}
	if _, id, err := c.ReplicationPeer(ctx, group.MasterAddress); err != nil {
		return 0, fmt.Errorf("the master does not answer: %w", err)
	} else if identity.Differ(stored.Known.Group, id) {
		if excludesHost(leader) { // The lost site has begun anew on empty disks, so the logs share nothing.
			return 0, nil
		}
		return 0, fmt.Errorf("this store holds another history than the master at %s", group.MasterAddress)
	}
	from = unknownFork
	for _, r := range group.InSyncReplicas { // One that has copied the log lately lacks the expired epochs.
		cache, err := c.Epochs(ctx, r.BrokerAddress)
		if err != nil {
			return 0, fmt.Errorf("the replica %s does not answer: %w", r.BrokerAddress, err)
		}
		for _, theirs := range cache.EpochList {
			if epoch, end := own.Floor(theirs.Epoch, math.MaxInt64); epoch == theirs.Epoch {
				from = max(from, min(end, theirs.EndOffset, cache.MaxOffset))
			}
		}
	}
	return from, nil
}
