package adminclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// Code returns the code of the ResponseError in err's chain, or 0 if there is none.
func Code(err error) code.Response { return cluster.Code(err) }

func firstLine(s string) string {
	s, _, _ = strings.Cut(strings.TrimSpace(s), "\n")
	return s
}

// PartialError lists the failures of an operation on several servers.
type PartialError struct {
	Total    int
	Failures []error
}

func (e *PartialError) Error() string {
	var causes, advices []string
	for _, err := range e.Failures {
		text := firstLine(err.Error())
		if advice := cluster.Advice(err); advice != "" { // It is given once, at the end.
			if text = strings.ReplaceAll(text, "; "+advice, ""); !slices.Contains(advices, advice) {
				advices = append(advices, advice)
			}
		}
		causes = append(causes, text)
	}
	return fmt.Sprintf("failed on %d of %d servers: %s",
		len(causes), e.Total, strings.Join(append(causes, advices...), "; "))
}

func (e *PartialError) Unwrap() []error { return e.Failures }

// ForEach calls f for every target in order and continues after a failure. With more than one
// target, the error is a *PartialError.
func ForEach[T any](targets []T, f func(T) error) error {
	var failures []error
	for _, target := range targets {
		if err := f(target); err != nil {
			failures = append(failures, err)
		}
	}
	switch {
	case len(failures) == 0:
		return nil
	case len(targets) == 1:
		return failures[0]
	}
	return &PartialError{Total: len(targets), Failures: failures}
}

// IsUnconfirmed reports whether a change that has ended with err may take effect all the same.
// Brokers have no code of their own for a change that they have logged and could not confirm.
func IsUnconfirmed(err error) bool {
	isUnanswered := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, remoting.ErrClosed)
	return isUnanswered || Code(err) == code.ServiceNotAvailable || Code(err) == code.SystemError
}
