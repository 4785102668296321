package hostcmd

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/cli/backupcmd/location"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/backup"
	"github.com/castor-mq/castor/store/backup/runs"
)

// backUp returns a run of the folder's cluster, without any data.
func (f folder) backUp(groups ...string) source {
	key := filepath.Join(f.dir, backupKeyFile)
	run := &runs.Run{Files: check.Must((&location.Location{Key: key}).Description())}
	for _, name := range groups {
		m := backup.Manifest{Cluster: "Shop", BrokerName: name, SegmentSize: 1 << 24}
		run.Groups = append(run.Groups, runs.Group{Manifest: m})
	}
	return source{Run: run, path: "backups", key: key}
}

func (f folder) restore(from source, line string) (string, error) {
	o, err := parseInit(append(strings.Fields(line), "-dir", f.dir, "-from", from.path))
	if err != nil {
		return "", err
	}
	return prepareRestoration(o, from, time.Now())
}

func (f folder) refusesToRestore(from source, line, want string) {
	f.Helper()
	_, err := f.restore(from, line)
	f.has(fmt.Sprint(err), want)
}

func (f folder) all() map[string]string {
	texts := map[string]string{}
	for _, pattern := range []string{"*.*", "profile", "*/*"} {
		for _, path := range check.Must(filepath.Glob(filepath.Join(f.dir, pattern))) {
			texts[path] = f.read(check.Must(filepath.Rel(f.dir, path)))
		}
	}
	return texts
}

func TestACopyHasItsOwnSecretsAndNoWayToTheOriginal(t *testing.T) {
	original, drill := newFolder(t), newFolder(t)
	original.init("mq0@east mq1@east mq2@west -promise first-site -address 10.0.0.9 -name mq.example.com " +
		"-set brokerName=main -set fileReservedTime=720 -set coldStorePath=/mnt/cold " +
		"-set metricsGrpcExporterTarget=mq9:4317")
	original.init("mq3@west mq4@east mq5@east -group broker-b -set fileReservedTime=800")
	from := original.backUp("broker-b", "main")
	before := original.all()

	out := check.Must(drill.restore(from, "r0 r1 r2 r3 r4 r5"))
	drill.has(out, "-g main -o - |\n    ssh r0 sudo castor restore -c r0/castor.conf -i -",
		"-g broker-b -o - |\n    ssh r3 sudo", "ssh r5 sudo r5/install",
		"-set can give it: dnsName, floatingIP, metrics")
	for _, name := range []string{secretFile, adminFile, innerFile, authorityFile, authKeyFile, backupKeyFile} {
		check.Equal(t, name+" is the same", drill.read(name) == original.read(name), false)
	}
	drill.has(drill.read("r4/auth.key"), "\n"+original.read(authKeyFile))
	for path, text := range drill.all() {
		isSettings := strings.HasSuffix(path, ".conf") || strings.HasSuffix(path, profileFile)
		for _, word := range []string{"=mq", ";mq", "10.0.0.9"} {
			check.Equal(t, path+" has "+word, isSettings && strings.Contains(text, word), false)
		}
	}
	identities := map[string]bool{}
	for name, want := range map[string]string{"r0": "main east 720", "r3": "broker-b west 800"} {
		file := check.Must(host.ReadFile(filepath.Join(drill.dir, name, settingsFile), ""))
		c := check.Must(file.BrokerToRestore())
		check.Equal(t, name, fmt.Sprint(c.BrokerName, " ", c.BrokerZone, " ", c.FileReservedTime), want)
		check.Equal(t, name, fmt.Sprintln(c.BrokerClusterName, c.MappedFileSizeCommitLog, c.ColdStorePath,
			c.ColdStoreReadOnly, c.MinInSyncZones, c.MasterZone), "Shop 16777216 /mnt/cold true 1 east\n")
		identities[file.Identity()] = true
	}
	check.Equal(t, "both groups have one identity", len(identities) == 1 && !identities[""], true)

	written := drill.all()
	check.Must(drill.restore(from, "r0 r1 r2 r3 r4 r5"))
	check.Equal(t, "a repetition changes nothing", maps.Equal(drill.all(), written), true)
	check.Equal(t, "the original is unchanged", maps.Equal(original.all(), before), true)
}

func TestACopyIsRefusedWhereItCouldHarm(t *testing.T) {
	original, other, drill := newFolder(t), newFolder(t), newFolder(t)
	original.init("a b c -address 10.0.0.9")
	original.init("d e f -group broker-b")
	other.init("x y z")
	from := original.backUp("broker-a", "broker-b")
	drill.refusesToRestore(from, "r0 r1 r2", "name 3 hosts for broker-a, then 3 hosts for broker-b")
	drill.refusesToRestore(from, "r0 r1 r2 r3 r4 r5 r6", "name 3 hosts")
	drill.refusesToRestore(from, "r0 r1 r2 r3 r4 a", "a is a host of the cluster that was backed up")
	drill.refusesToRestore(from, "r0 r1 r2 r3 r4 r0", "r0 is named twice")
	drill.refusesToRestore(from, "r0 r1 r2 r3 r4 r5 -address 10.0.0.9", "is an address of the cluster")
	drill.refusesToRestore(from, "", "name the hosts of a copy")
	drill.refusesToRestore(from, "r0@east r1 r2", "name it without one")
	drill.refusesToRestore(from, "r0 r1 r2 -group g", "leave -group and -beside out")
	check.Equal(t, "files of the copy", len(drill.all()), 0)
	original.refusesToRestore(from, "r0 r1 r2 r3 r4 r5", "give another -dir for a copy")
	other.refusesToRestore(from, "x y z r3 r4 r5", "the folder of another cluster")
	other.refusesToRestore(from, "", "is not the folder of the cluster")
	check.Must(drill.restore(from, "r0 r1 r2 r3 r4 r5"))
	drill.refusesToRestore(original.backUp("broker-a"), "r0 r1 r2", "has broker groups that the backup lacks")
	drill.refuses("a -from nowhere", "is no folder or bucket")
}

func TestACopyTakesNoHostOrAddressThatTheOriginalHasOrHad(t *testing.T) {
	original, drill := newFolder(t), newFolder(t)
	original.init("a b c -name mq.example.com -set groupAddress=balancer:10911")
	from := original.backUp("broker-a")
	original.init("b c d")
	original.init("e f g -group broker-b -address 10.0.0.9")
	for line, want := range map[string]string{
		"a":                          "a is a host of the cluster",
		"d":                          "d is a host of the cluster",
		"r0 r1 F":                    "F is a host of the cluster",
		"r0 r1 r2 -address 10.0.0.9": "10.0.0.9 is an address of the cluster",
		"r0 -name MQ.example.com":    "is an address of the cluster",
		"r0 r1 r2 -set broker.groupAddress=balancer:10911": "balancer:10911 is an address of the cluster",
	} {
		newFolder(t).refusesToRestore(from, line, want)
	}
	check.Must(drill.restore(from, "r0 r1 r2 -name drill.example.com -set groupAddress=balancer:20911"))
}

func TestTheClustersOwnFolderGetsTheFormerKeyOfThePasswords(t *testing.T) {
	f := newFolder(t)
	f.init("a b c")
	from := f.backUp("broker-a")
	f.refusesToRestore(f.backUp("broker-a", "retired"), "", "-group retired")
	const newKey = "0123456789abcdef0123456789abcdef\n"
	check.NoError(t, writeFiles(f.dir, files{authKeyFile: []byte(newKey)}))
	f.init("d e f -group broker-b")
	secret := f.read(secretFile)

	f.has(check.Must(f.restore(from, "")), "ssh a sudo castor restore", "d: && ssh d sudo d/install",
		"castor group add broker-b")
	check.Equal(t, "the keys", f.read("a/auth.key"), newKey+from.Files[authKeyFile])
	check.Equal(t, "the secret", f.read(secretFile), secret)
	check.Equal(t, "is a copy", strings.Contains(f.read(settingsFile), host.IdentityKey), false)
}
