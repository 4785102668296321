package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// wholeCluster runs the cluster of conf/ha, stops it with the commands in place of STOP, and starts
// it again in the least helpful order.
const wholeCluster = `set -e
export PATH="$HOME:$PATH" NAMESRV_ADDR=HOST:9876 ROCKETMQ_BIND_ADDRESS=HOST
export ROCKETMQ_MAPPED_FILE_SIZE_COMMIT_LOG=8m ROCKETMQ_MESSAGE_INDEX_ENABLE=false
sed -i s/127.0.0.1/HOST/g ha/*.conf
start() {
	for name in broker-0 broker-1 broker-2 controller-0 controller-1 controller-2 namesrv; do
		mq${name%-*} -c ha/$name.conf >/dev/null &
	done
	until mqadmin status | grep 'all 3 replicas'; do sleep 0.2; done
}
start
until mqadmin updateTopic -c DefaultCluster -t Orders; do sleep 0.2; done
until mqadmin sendMessage -t Orders -p kept; do sleep 0.2; done
STOP
wait
start
until mqadmin printMsg -t Orders; do sleep 0.2; done
STOP
`

func TestManualStopsAndStartsTheWholeCluster(t *testing.T) {
	c := install(t)
	check.NoError(t, os.CopyFS(filepath.Join(c.dir, "ha"), os.DirFS(filepath.Join(repositoryRoot, "conf/ha"))))
	stop := printed(t, daemonsPage, "Stopping and starting the whole cluster")[0]
	shell := c.shell("exec >cluster.log 2>&1\n" + strings.ReplaceAll(wholeCluster, "STOP", stop))
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	check.NoError(t, shell.Start())
	killGroup := func() { _ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }
	defer killGroup()
	defer time.AfterFunc(2*time.Minute, killGroup).Stop()
	if err := shell.Wait(); err != nil || !strings.Contains(c.log("cluster"), "BODY: kept") {
		t.Fatalf("%v, want the message in:\n%s", err, c.log("cluster"))
	}
}
