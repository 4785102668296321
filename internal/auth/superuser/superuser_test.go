package superuser

import (
	"context"
	"testing"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func TestOneBrokerMustConfirmAndNoneDeny(t *testing.T) {
	denied := &cluster.ResponseError{Code: code.NoPermission}
	older := &cluster.ResponseError{Code: code.RequestCodeNotSupported}
	for name, c := range map[string]struct {
		answers  []error
		admitted bool
	}{
		"all confirm":            {[]error{nil, nil}, true},
		"others cannot tell":     {[]error{context.DeadlineExceeded, nil, older}, true},
		"another cluster denies": {[]error{nil, denied}, false},
		"none can tell":          {[]error{context.DeadlineExceeded, older}, false},
		"there is no broker":     {nil, false},
	} {
		check.Equal(t, name, verdict(c.answers) == nil, c.admitted)
	}
}
