package console

import (
	"regexp"
	"strings"
	"sync"
)

// span is a part of a sentence.
type span struct {
	Text string
	// IsCode means that the text stood in backquotes. IsCommand means that it can be run, and gets a button.
	IsCode, IsCommand bool
}

// codeSyntax matches text in backquotes, within which a quoted word of the shell may hold further ones. It also
// matches text in double quotes, which a client has chosen, so that nothing in it is offered as a command.
var codeSyntax = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`"(?:[^"\\]|\\.)*"|` + "`((?:\\\\.|'[^']*'|[^`])+)`")
})

// spans divides a sentence of the console or of a server at its backquotes.
func spans(sentence string) (list []span) {
	done := 0
	for _, match := range codeSyntax().FindAllStringSubmatchIndex(sentence, -1) {
		if match[2] < 0 {
			continue
		}
		text := sentence[match[2]:match[3]]
		isCommand := strings.HasPrefix(text, "castor ") || strings.HasPrefix(text, "mqadmin ")
		list = append(list, span{Text: sentence[done:match[0]]}, span{text, true, isCommand})
		done = match[1]
	}
	return append(list, span{Text: sentence[done:]})
}

// asCode marks a command in a sentence.
func asCode(command string) string { return "`" + command + "`" }
