package upgrade

import (
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

const finishCommand = "upgrade finish -yes"

// tool runs a command of castor.
func (c *cluster) tool(binary, command string) ([]byte, error) {
	cmd := exec.CommandContext(c.T.Context(), binary, strings.Fields(command)...)
	cmd.Env = append([]string{"NAMESRV_ADDR=" + c.namesrv.Addr}, c.toolEnv...)
	return cmd.CombinedOutput()
}

// awaitTool repeats a command of castor until it prints a text.
func (c *cluster) awaitTool(binary, command, text string) {
	c.T.Helper()
	var out []byte
	defer func() {
		if c.T.Failed() {
			c.T.Logf("castor %s printed:\n%s", command, out)
		}
	}()
	eventually(c.T, "castor "+command+" says "+text, func() bool {
		out, _ = c.tool(binary, command) // The text tells a refusal from a success.
		return strings.Contains(string(out), text)
	})
}

// finish finishes the upgrade when the status asks for that, and repeats the command.
func (c *cluster) finish(current string) {
	c.T.Helper()
	c.awaitTool(current, "status", "castor upgrade finish")
	for range 2 {
		c.awaitTool(current, finishCommand, "The upgrade is finished")
	}
	c.awaitLevel(format.Current)
}

// checksums returns the checksum of each file in the store of a stopped process.
func checksums(p *process) map[string]uint32 {
	sums := map[string]uint32{}
	root := filepath.Join(p.Dir, "store")
	check.NoError(p.T, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			sums[path] = crc32.ChecksumIEEE(check.Must(os.ReadFile(path)))
		}
		return err
	}))
	return sums
}

// expectRefusal tries the old binary on a finished store, and then starts the current one again.
func expectRefusal(p *process, old, current string) {
	p.T.Helper()
	stopWithKeeper(p, syscall.SIGTERM)
	before := checksums(p)
	p.Launch(old).AwaitLog(fmt.Sprint("unsupported format level ", format.Current), 1)
	eventually(p.T, "the old binary stops", func() bool { return !p.Running() || p.CheckAlive() != nil })
	check.Equal(p.T, p.Name+" is unchanged", maps.Equal(before, checksums(p)), true)
	p.Launch(current)
}

// thereAndBack upgrades the processes, returns them to the old binary, upgrades them again, and
// finishes the upgrade. It calls settle after each restart.
func (c *cluster) thereAndBack(old, current string, settle func()) {
	replace := func(binary string, processes ...*process) {
		for _, p := range processes {
			p.End(syscall.SIGTERM)
			p.Launch(binary).AwaitLog("boot success", 1)
			settle()
		}
	}
	servers := slices.Concat(c.controllers, c.brokers)
	first, last := servers[0], servers[len(servers)-1]
	replace(current, servers...)
	c.awaitTool(current, "status", "castor upgrade finish")
	if len(c.brokers) > 1 { // An emptied replica takes the level of its group.
		stopWithKeeper(last, syscall.SIGTERM)
		check.NoError(c.T, os.RemoveAll(filepath.Join(last.Dir, "store")))
		last.Launch(current).AwaitLog("boot success", 1)
		settle()
	}
	replace(old, servers...)
	c.awaitTool(current, finishCommand, last.Addr+" does not support")
	replace(current, servers[1:]...)
	c.awaitTool(current, finishCommand, first.Addr)
	replace(current, first)
	for _, p := range c.brokers {
		check.Equal(c.T, p.Name+" has risen by itself", storedLevel(p) > format.Oldest, false)
	}
	c.finish(current)
	for _, p := range slices.Compact([]*process{first, last}) {
		expectRefusal(p, old, current)
		settle()
	}
}

func TestLatestReleaseReturnsUntilTheUpgradeIsFinished(t *testing.T) {
	long(t)
	old, current := build(t, latestRelease(t)), testcluster.Binary(t)
	l := startLoad(startCluster(t, old))
	l.namesrv.End(syscall.SIGTERM)
	l.namesrv.Launch(current)
	l.thereAndBack(old, current, func() {
		l.leader()
		l.awaitInSync()
		l.awaitProgress()
	})

	// Controllers that have all lost their disks learn the group's level from its stores.
	for _, p := range l.controllers {
		p.End(syscall.SIGKILL)
		check.NoError(t, os.RemoveAll(filepath.Join(p.Dir, "store")))
	}
	for _, p := range l.controllers {
		p.Launch(current)
	}
	l.leader()
	l.awaitTool(current, "status", ", in sync")
	l.startBroker("late", old).AwaitLog(fmt.Sprint(groupName, " is at format level ", format.Current), 1)
	l.verify()
}

func TestLatestReleaseReturnsWithoutSeparateControllers(t *testing.T) {
	long(t)
	old, current := build(t, latestRelease(t)), testcluster.Binary(t)
	addrs := check.Must(freeport.Addrs(3))
	member := func(id string) keys {
		return keys{
			"enableDLegerCommitLog": "true", "dLegerGroup": groupName, "dLegerSelfId": id,
			"dLegerPeers": fmt.Sprintf("n0-%s;n1-%s;n2-%s", addrs[0], addrs[1], addrs[2]),
		}
	}
	slave := func(id string) keys { return keys{"brokerRole": "SLAVE", "brokerId": id} }
	for name, brokers := range map[string][]keys{
		"single":  {nil},
		"fixed":   {{"brokerRole": "SYNC_MASTER", "inSyncReplicas": "2"}, slave("1"), slave("2")},
		"dledger": {member("n0"), member("n1"), member("n2")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := &cluster{Client: testcluster.NewClient(t, nil)}
			c.namesrv = testcluster.NewProcess(t, "namesrv", "namesrv", nil).Launch(old)
			c.namesrv.AwaitLog("boot success", 1)
			for i, own := range brokers {
				c.brokerKeys = own
				c.brokers = append(c.brokers, c.startBroker(fmt.Sprint("b", i), old))
			}
			l := startLoad(c)
			c.thereAndBack(old, current, func() {
				c.awaitInSync()
				l.awaitProgress()
			})
			l.verify()
		})
	}
}
