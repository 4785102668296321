package status

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Reason is a finding of a Status. In text and in JSON it is its English sentence. The zero value
// stands for no finding.
type Reason struct {
	Text string
	// ID is the format of Text, under which the console has its translation. It is empty for the words
	// of a server, which arrive as a finished sentence.
	ID   string
	Args []any // Each is a name, a number or another Reason.

	operands operands // Only a remedy has them.
	brief    string   // It says only what to do, with a command. It is empty if nothing shorter than Text is known.
}

// reasonf returns a sentence, which has the brief of the first reason among its arguments that has one.
func reasonf(id string, args ...any) Reason {
	r := Reason{Text: fmt.Sprintf(id, args...), ID: id, Args: args}
	for _, arg := range args {
		if part, ok := arg.(Reason); ok && r.brief == "" {
			r.brief = part.brief
		}
	}
	return r
}

// reasonOf returns the first line of an error.
func reasonOf(err error) Reason { return Reason{Text: errorText(err)} }

// String returns the English sentence.
func (r Reason) String() string { return r.Text }

// MarshalText implements encoding.TextMarshaler.
func (r Reason) MarshalText() ([]byte, error) { return []byte(r.Text), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (r *Reason) UnmarshalText(text []byte) error {
	*r = Reason{Text: string(text)}
	return nil
}

// Err returns the problems as one error, or nil if there are none.
func (s *Status) Err() error {
	var texts []string
	for _, problem := range s.Problems {
		texts = append(texts, problem.Text)
	}
	if texts == nil {
		return nil
	}
	return errors.New(strings.Join(texts, "; "))
}

// OtherProblems returns the problems that neither a broker group nor an alert carries.
func (s *Status) OtherProblems() []Reason {
	if s.Refused { // The error names the cause, of which the others are effects.
		return nil
	}
	var carried []Reason
	for _, g := range s.Groups {
		carried = append(carried, g.SendProblem, g.ReadProblem, g.FailoverProblem, g.AddressProblem)
	}
	for _, a := range s.Alerts {
		carried = append(carried, a.Summary)
	}
	return slices.DeleteFunc(slices.Clone(s.Problems), func(p Reason) bool {
		return slices.ContainsFunc(carried, func(r Reason) bool {
			return r.Text != "" && strings.HasSuffix(p.Text, r.Text)
		})
	})
}
