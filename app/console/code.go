package console

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/castor-mq/castor/internal/base/cmdline"
)

// This file decides what a sentence shows as code: what Castor's own formats put in backquotes, and the command lines
// that it has built. Backquotes in an argument or in the words of a server are text.

// codeMark encloses the code in a sentence. It is random and appears on no page, so no client can put it in a name.
var codeMark = sync.OnceValue(func() string { return "<" + rand.Text() + ">" })

// span is a part of a sentence.
type span struct {
	Text string
	// IsCommand means that the code can be run, and gets a button.
	IsCode, IsCommand bool
}

// spans divides a sentence at its marks.
func spans(sentence string) (list []span) {
	for i, text := range strings.Split(sentence, codeMark()) {
		isCode := i%2 == 1
		namesTool := strings.HasPrefix(text, "castor ") || strings.HasPrefix(text, "mqadmin ")
		list = append(list, span{text, isCode, isCode && namesTool})
	}
	return list
}

// asCode marks a command in a sentence.
func asCode(command string) string { return codeMark() + command + codeMark() }

// markCode marks what stands in backquotes. The text must be Castor's own.
func markCode(text string) string { return strings.ReplaceAll(text, "`", codeMark()) }

// unmarked returns a sentence as plain text, with its code in backquotes.
func unmarked(sentence string) string { return strings.ReplaceAll(sentence, codeMark(), "`") }

// withCode is T for a sentence. It marks the code of the format, and each argument that is a command line.
func (p *page) withCode(text label, args ...any) string {
	args = slices.Clone(args)
	for i, arg := range args {
		if line, ok := arg.(cmdline.Line); ok {
			args[i] = asCode(line.String())
		}
	}
	sentence := fmt.Sprintf(markCode(p.format(text)), args...)
	return strings.ReplaceAll(sentence, codeMark()+codeMark(), codeMark()) // A format may enclose a command line too.
}

// sentenceError is a refusal that is translated already, and may contain code.
type sentenceError string

func (e sentenceError) Error() string { return unmarked(string(e)) }
