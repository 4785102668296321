//go:build !linux

package supervisor

import (
	"context"
	"errors"

	"go.uber.org/zap"
)

const supported = false

// Run returns an error.
func Run(context.Context, *zap.Logger) (int, error) {
	return 0, errors.New("the supervisor needs Linux")
}
