package doctorcmd

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli/storecmd"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

func TestDoctorReportsTheBrokersCheck(t *testing.T) {
	for outcome, want := range map[string]string{
		"ok": "[]", "pending": "has not answered", "warning: a: b": "needs attention: a: b",
		"failed: a: b": "up: a: b]",
	} {
		table := map[string]string{"coldStoreCheck": outcome, "coldStoreFailing": fmt.Sprint(outcome[0] == 'f')}
		got := fmt.Sprint(newDiagnosis(true).addVerdict(status.JudgeBroker(stateOf(table))))
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %q", outcome, got, want)
		}
	}
}

func TestDoctorTriesTheBucketOfAFile(t *testing.T) {
	bucket, dir := objstoretest.NewBucket(t), t.TempDir()
	file := filepath.Join(dir, "broker.conf")
	expect := func(more, want string) {
		t.Helper()
		text := "coldStorePath=s3://cold\nobjectStoreAccessKey=id\nobjectStoreSecretKey=hunter2\n" +
			"objectStoreEndpoint=" + bucket.URL + "\n" + more
		check.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		keys, cfg, err := storecmd.LoadConfig(file, dir)
		check.NoError(t, err)
		got := fmt.Sprint(examineColdStore(t.Context(), keys, cfg.Cold, newDiagnosis(false)))
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
	expect("", "[]")
	expect("objectStoreVirtualHost=true", "set up wrongly")
	bucket.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		return r.Method == http.MethodPut && objstoretest.Refuse(w, http.StatusForbidden, "AccessDenied")
	})
	expect("", "no permission to write")
	err := Run(t.Context(), []string{"-c", file, "-dir", dir})
	if !strings.Contains(fmt.Sprint(err), "1 problems") {
		t.Errorf("doctor returned %v", err)
	}
}
