package printable

import (
	"errors"
	"strings"
)

// Error returns an error that wraps err, and whose text has passed Line. It keeps only the line ends
// with which errors.Join separates its errors, at any depth. It returns nil for nil.
func Error(err error) error {
	if err == nil {
		return nil
	}
	return escapedError{err}
}

type escapedError struct{ cause error }

func (e escapedError) Unwrap() error { return e.cause }

func (e escapedError) Error() string {
	var causes []error
	if several, ok := e.cause.(interface{ Unwrap() []error }); ok {
		causes = several.Unwrap()
	} else if cause := errors.Unwrap(e.cause); cause != nil {
		causes = []error{cause}
	}
	text := e.cause.Error()
	if isJoin := len(causes) > 1 && text == errors.Join(causes...).Error(); isJoin {
		var lines []string
		for _, cause := range causes {
			lines = append(lines, Error(cause).Error())
		}
		return strings.Join(lines, "\n")
	}
	text = Line(text)
	for _, cause := range causes {
		text = strings.Replace(text, Line(cause.Error()), Error(cause).Error(), 1)
	}
	return text
}
