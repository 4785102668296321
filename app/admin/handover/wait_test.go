package handover

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAwaitSteadyNeedsTwoEqualLooks(t *testing.T) {
	looks, out := []string{"1", "2", "", "2", "2"}, &strings.Builder{}
	tool := &Runner{Client: adminclient.New(adminclient.Config{})}
	tool.Printf = func(format string, args ...any) { fmt.Fprintf(out, format, args...) }
	o := Options{Timeout: check.Timeout}
	check.NoError(t, tool.awaitSteady(t.Context(), o, "moving", func() (string, error) {
		value := looks[0]
		if looks = looks[1:]; value == "" {
			return "", errors.New("away")
		}
		return value, nil
	}))
	check.Equal(t, "looks left", len(looks), 0)
	check.Equal(t, "output", out.String(), "Waiting: moving.\nWaiting: away.\n")
}
