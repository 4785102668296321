package orphan

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func FuzzParse(f *testing.F) {
	f.Add(Reference{Kind: Delayed, Topic: "T", ID: 2, At: 3, Key: "k", DueMs: 4, Record: []byte("r")}.Draft().Body)
	f.Fuzz(func(t *testing.T, body []byte) {
		if n, err := parse(body); err == nil {
			check.Equal(t, "the note", fmt.Sprint(check.Must(parse(n.Draft().Body))), fmt.Sprint(n))
		}
	})
}
