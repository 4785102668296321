package clustercmd

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/remoting/code"
)

// seenMessages recognizes the dead letters of one message. It gets another one each time that it
// fails after a resend or a replay.
type seenMessages map[[sha256.Size]byte]bool

// add reports whether a dead letter is the first of its message.
func (s seenMessages) add(m *adminclient.Message) bool {
	data, _ := m.Body() // The resend reports a body that cannot be read.
	key := sha256.Sum256(fmt.Appendf(nil, "%q%q%s", m.ID(), m.OriginalTopic(), data))
	isFirst := !s[key]
	s[key] = true
	return isFirst
}

// withoutRepeats drops the handled dead letters whose message is resent anyway. It only warns of open
// ones that look alike, because a producer may have sent two messages with one id.
func (t *tool) withoutRepeats(ctx context.Context, spans []adminclient.Span, handled bool) ([]adminclient.Span, error) {
	open := spans
	if handled {
		var err error
		open, _, err = t.client.SplitDeadLetters(ctx, t.operand, spans)
		if adminclient.Code(err) == code.RequestCodeNotSupported {
			return t.withoutRepeats(ctx, spans, false)
		} else if err != nil {
			return nil, err
		}
	}
	seen := seenMessages{}
	repeated := map[string]bool{}
	err := t.client.ScanSpans(ctx, open, func(m *adminclient.Message) error {
		if !seen.add(m) {
			repeated[m.ID()] = true
		}
		return nil
	})
	if len(repeated) > 0 {
		t.Remarkf("warning: messages that arrive more than once, "+
			"as they have several open dead letters: %d, such as %s",
			len(repeated), plain(sortedKeys(repeated)[0]))
	}
	if err != nil || !handled {
		return open, err
	}
	others, err := t.client.FilterSpans(ctx, spans, seen.add)
	return append(others, open...), err
}
