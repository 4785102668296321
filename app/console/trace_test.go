package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

func TestATraceSaysHowAnAttemptHasFailed(t *testing.T) {
	c, a, cfg := twoGroups(t, nil)
	records := strings.NewReplacer(" ", "\x01", ";", "\x02").Replace(
		"SubAfter r id 7 false k 2 1 G;SubAfter r id 8 false k 1 2 G;SubAfter r id 9 false k 3 3 G;")
	// The message is its own trace.
	h := testcluster.Send("sessions", 0, message.PropKeys, "id", message.PropUniqueKey, "id")
	id, _ := c.OK(a, code.SendMessage, h, []byte(records)).Ext("msgId")
	_, position, err := message.ParseID(id)
	check.NoError(t, err)
	v := visit(t, Config{Admin: cfg})
	for _, want := range []string{"exception", "timeout", "no result"} {
		v.await("GET "+messageURL("a", "sessions", position)+"&trace=sessions", "", "Failed: "+want)
	}
}

func TestATraceThatIsCutShortSaysSo(t *testing.T) {
	c, a, cfg := twoGroups(t, nil)
	var id string
	for i := range maxKeyMatches + 1 {
		h := testcluster.Send("sessions", 0, message.PropKeys, "id", message.PropUniqueKey, "id")
		id, _ = c.OK(a, code.SendMessage, h, fmt.Appendf(nil, "SubAfter\x01r\x01id\x01%d\x01true", i)).Ext("msgId")
	}
	_, position, err := message.ParseID(id)
	check.NoError(t, err)
	v := visit(t, Config{Admin: cfg})
	v.await("GET "+messageURL("a", "sessions", position)+"&trace=sessions", "", "only its newest trace messages")
}
