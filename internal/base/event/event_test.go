package event

import (
	"errors"
	"fmt"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestWrappedErrorKeepsItsID(t *testing.T) {
	err := fmt.Errorf("copy: %w", ReplicaHasLastCopy.NewError("refused"))
	check.Equal(t, "the text", err.Error(), "copy: refused")
	check.Equal(t, "the field", FieldOf(err), zap.String("event", "replica.has_last_copy"))
	check.Equal(t, "the field of another error", FieldOf(errors.New("refused")), zap.Skip())
}
