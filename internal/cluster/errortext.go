package cluster

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/castor-mq/castor/remoting/code"
)

// The parts of the text of a ResponseError, which reports also hold as plain strings.
var errorSyntax = sync.OnceValue(func() (s struct{ refusal, server, name, refused *regexp.Regexp }) {
	s.refusal = regexp.MustCompile(`(?:name server: )?CODE: (-?\d+)  DESC: ([^;\n]*)`)
	s.server = regexp.MustCompile(` BROKER: ([^\s;]+)`)
	s.name = regexp.MustCompile(`\[([^\]\s]+)\]|(?:topic:|not exist,|^Topic|^Group) (\S+)`)
	s.refused = regexp.MustCompile(`connect to (\S+): dial tcp \S+ connect: connection refused`)
	return s
})

// missingThings words the refusals whose remark only names a topic or a group.
var missingThings = map[code.Response]string{
	code.TopicNotExist:             "the topic %s does not exist",
	code.SubscriptionGroupNotExist: "the consumer group %s does not exist",
	code.ConsumerNotOnline:         "no consumer of %s is online",
}

// WithoutCodes replaces the response codes in the text of an error by words, for display. It is
// the only reader of the form that ResponseError.Error writes.
func WithoutCodes(text string) string {
	syntax := errorSyntax()
	text = syntax.refused.ReplaceAllString(text, "$1 refuses connections")
	return syntax.server.ReplaceAllString(syntax.refusal.ReplaceAllStringFunc(text, func(refusal string) string {
		server := syntax.server.FindString(refusal)
		parts := syntax.refusal.FindStringSubmatch(strings.Replace(refusal, server, "", 1))
		if parts == nil {
			return refusal
		}
		number, _ := strconv.Atoi(parts[1])
		rc := code.Response(number)
		remark := parts[2]
		if name := syntax.name.FindStringSubmatch(remark); name != nil && missingThings[rc] != "" {
			return fmt.Sprintf(missingThings[rc], name[1]+name[2]) + server
		}
		if rc == code.RequestCodeNotSupported {
			return "the server does not support this request" + server
		}
		return cmp.Or(remark, fmt.Sprintf("the server refuses with %s", rc)) + server
	}), " (from $1)")
}
