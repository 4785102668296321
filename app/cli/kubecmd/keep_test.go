package kubecmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAChangedSettingLastsUntilTheValuesChangeIt(t *testing.T) {
	from := filepath.Join(t.TempDir(), "castor.conf")
	to := filepath.Join(t.TempDir(), ".settings", "castor.conf")
	start := func(values string, env settings) (file, output string) {
		t.Helper()
		check.NoError(t, os.WriteFile(from, []byte(values), 0o600))
		exit, output := castor(t, env, nil, "kube keep -from "+from+" -to "+to)
		check.Equal(t, "exit code after "+output, exit, 0)
		_, file, _ = strings.Cut(string(check.Must(os.ReadFile(to))), "\n")
		return file, output
	}

	start("brokerIP1=a\n", nil)
	check.NoError(t, conf.EditFile(vfs.OS{}, to, map[string]string{"regionId": "changed"}))
	file, output := start("brokerIP1=b\n", nil)
	check.Equal(t, "file of the next pod", file, "brokerIP1=b\nregionId=changed\n")
	check.Equal(t, "the change is named", strings.Contains(output, "given them: regionId"), true)
	file, _ = start("regionId=values\n", nil)
	check.Equal(t, "file after an upgrade", file, "regionId=values\n")

	const password = "objectStoreSecretKey=a$b\n"
	file, output = start(password, nil)
	check.Equal(t, "file with a password", file, "")
	check.Equal(t, "variables", output, "export ROCKETMQ_OBJECT_STORE_SECRET_KEY='a$b'\n")
	_, output = start(password, settings{"ROCKETMQ_OBJECT_STORE_SECRET_KEY": "own"})
	check.Equal(t, "variables beside the pod's own", output, "")
}
