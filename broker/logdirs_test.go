package broker

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func TestLogInSeveralFolders(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	first, second, drained := root+"/a,1", root+"/b", root+"/c"
	b := promBroker(t, map[string]string{
		"storePathCommitLog": second + "; " + first + ";" + drained + ";", "readOnlyCommitLogStorePaths": drained,
		"rocketmq.broker.multiPathSplitter": ";", "mappedFileSizeCommitLog": "65536",
	})
	var want []string
	for i := range 4 {
		want = append(want, strings.Repeat(fmt.Sprint(i), 40<<10))
		b.client.send("Large", 0, want[i])
	}
	b.restart()
	if !slices.Equal(bodies(b.all("Large", 0)), want) {
		t.Error("the messages differ after a restart")
	}
	status := decode[body.KVTable](t, b.client.ok(code.GetBrokerRuntimeInfo, nil, nil).Body).Table
	for dir, count := range map[string]string{first: "2", second: "2", drained: "0"} {
		got := ""
		for name, value := range b.scraped() {
			if strings.HasPrefix(name, "rocketmq_go_log_folder_segments") && strings.Contains(name, dir) {
				got = value
			}
		}
		if ratio := status["commitLogDiskRatio_"+dir]; got != count || ratio == "" {
			t.Errorf("%s has %q segments and ratio %q, want %s and a ratio", filepath.Base(dir), got, ratio, count)
		}
	}
}
