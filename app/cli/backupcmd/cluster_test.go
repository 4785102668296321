package backupcmd

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

// desk is an operator's folder beside a cluster of two broker groups.
type desk struct {
	*testing.T
	cluster *testcluster.Cluster
}

func newDesk(t *testing.T) desk {
	d := desk{t, testcluster.Start(t, testcluster.Options{})}
	for _, name := range []string{"a", "b"} {
		d.cluster.AddBroker(testcluster.Keys{"brokerName": name})
	}
	d.cluster.AwaitRoute("a", "b")
	t.Chdir(t.TempDir())
	d.write("cluster/castor.conf", "hosts=mq0;mq1;mq2\n")
	d.write("cluster/profile", "")
	check.NoError(t, os.Mkdir("backups", 0o700))
	t.Setenv(cli.ProfileVariable, "cluster/profile")
	t.Setenv("NAMESRV_ADDR", d.cluster.Names)
	return d
}

func (d desk) write(path, text string) {
	check.NoError(d, os.MkdirAll(filepath.Dir(path), 0o700))
	check.NoError(d, os.WriteFile(path, []byte(text), 0o600))
}

// run returns the standard output of a command, and its notes with its error.
func (d desk) run(line string, stdin io.Reader) (stdout *bytes.Buffer, said string) {
	var notes strings.Builder
	stdout = new(bytes.Buffer)
	words := strings.Fields(line)
	var err error
	if words[0] == "backup" {
		err = Backup(d.Context(), words[1:], stdout, &notes)
	} else {
		err = Restore(d.Context(), words[1:], stdin, stdout, &notes)
	}
	if err != nil {
		notes.WriteString("error: " + err.Error())
	}
	return stdout, notes.String()
}

func (d desk) says(line string, want ...string) {
	d.Helper()
	_, said := d.run(line, nil)
	for _, w := range want {
		if !strings.Contains(said, w) {
			d.Errorf("%s: no %q in:\n%s", line, w, said)
		}
	}
}

func TestAClusterIsBackedUpCheckedPrunedAndPipedToAHost(t *testing.T) {
	d := newDesk(t)
	d.says("backup -o backups", "Created the key", `backed up "a"`, `backed up "b"`, "has added")
	d.says("backup -o backups -keep 1", "Runs removed: 1")
	d.says("restore -check -i backups", `verified "a"`, `verified "b"`, "is whole")
	run := check.Must(filepath.Glob("backups/runs/*"))[0]
	d.says("restore -check -g b -i "+run, `verified "b"`)
	d.says("restore -check -i backups/runs/20200101T000000Z", "error: there is no run")
	d.says("restore -i backups -o -", "error:", "give -g with one of its broker groups: a, b")

	d.write("broker.conf", "brokerName=b\nmappedFileSizeCommitLog=16777216\nstorePathRootDir="+t.TempDir())
	d.says("restore -i backups -c broker.conf", `restored "b"`)
	file, _ := d.run("restore -i backups -g a -o -", nil)
	_, said := d.run("restore -i - -check", file)
	check.Equal(t, said, strings.HasPrefix(said, `verified "a"`), true)
}

func TestAWrongFolderKeyOrFlagChangesNothing(t *testing.T) {
	d := newDesk(t)
	d.says("backup -o cluster -keep 1", "error:", "other files than backups")
	d.says("backup -o missing", "error: missing is no folder")
	d.says("backup -o backups -g a", "error: a folder or a bucket gets all")
	d.says("backup -o file -g a -keep 1", "error: -keep and -backup-key")
	d.says("backup -o backups -keep 0", "at least 1")
	check.Equal(t, "files of the cluster", len(check.Must(os.ReadDir("cluster"))), 2)

	d.says("backup -o backups", "has added")
	d.says("backup -o backups -backup-key other.key -keep 1", "error: read the key")
	check.NoError(t, os.Mkdir("other", 0o700))
	d.says("backup -o other -backup-key other.key", "Created the key other.key")
	d.says("backup -o backups -backup-key other.key -keep 1", "error:", "have another key")
	d.write("cluster/castor.conf", "hosts=mq0;mq1;mq2\nhost=mq0\n")
	d.says("backup -o backups", "error: backups are encrypted")

	d.cluster.AddBroker(testcluster.Keys{"brokerName": "c", "brokerClusterName": "Other"})
	d.cluster.AwaitRoute("c")
	d.says("backup -o other -backup-key other.key", "error: set CASTOR_CLUSTER")
	t.Setenv(cli.ClusterVariable, "Other")
	d.says("backup -o other -backup-key other.key", `backed up "c"`)
}

func TestABucketHasTheSettingsOfColdStorage(t *testing.T) {
	d := newDesk(t)
	const path = "s3://" + objstoretest.BucketName + "/mq"
	d.says("backup -o "+path, "error: a bucket needs ROCKETMQ_OBJECT_STORE_ENDPOINT")
	d.write("cluster/castor.conf", "hosts=mq0\nobjectStoreAccessKey=id\nobjectStoreSecretKey=key\n"+
		"objectStoreEndpoint="+objstoretest.NewBucket(t).URL)
	d.says("backup -o "+path, "has added")
	d.says("backup -keep 1 -o "+path, "Runs removed: 1")
	d.says("restore -check -i "+path, "is whole")
}
