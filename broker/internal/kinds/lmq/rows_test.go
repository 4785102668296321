package lmq

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func storedGroup(name string, id int64, clients ...[]byte) []byte {
	key := codec.AppendString(codec.AppendString(nil, name), "P")
	return append(codec.AppendInts(key, id, int64(len(clients))), slices.Concat(clients...)...)
}

func storedClient(name string, id int64) []byte {
	return codec.AppendInts(codec.AppendString(nil, name), id)
}

// installRows installs a snapshot with some groups and one lite topic, whose row ends with links.
func installRows(t *testing.T, groups [][]byte, links []int64) error {
	const lastOwner = 100
	owners := append(codec.AppendInts(nil, lastOwner, int64(len(groups))), slices.Concat(groups...)...)
	bounds := codec.AppendInts(nil, 0, 1, 0, 0)
	rows := (&row{kind: ownersRow, value: owners}).appendTo(nil)
	rows = (&row{kind: nameRow, created: 1, value: []byte("%LMQ%$P$a")}).appendTo(rows)
	rows = (&row{kind: queueRow, created: 1, value: codec.AppendInts(bounds, links...)}).appendTo(rows)
	var snapshot bytes.Buffer
	check.NoError(t, tablefile.WriteFrames(&snapshot, rows))
	_, r := startTable(t)
	return r.Install(&snapshot, 1)
}

func TestRowThatRepeatsAnOwnerIsRefused(t *testing.T) {
	t.Parallel()
	for name, groups := range map[string][][]byte{
		"name of a group":         {storedGroup("G", 1), storedGroup("G", 2)},
		"name of a client":        {storedGroup("G", 1, storedClient("c", 2), storedClient("c", 3))},
		"id of two groups":        {storedGroup("G", 1), storedGroup("H", 1)},
		"id of two clients":       {storedGroup("G", 1, storedClient("c", 2), storedClient("d", 2))},
		"group's id for a client": {storedGroup("G", 1, storedClient("c", 1))},
		"client's id for a group": {storedGroup("G", 1, storedClient("c", 2)), storedGroup("H", 2)},
	} {
		t.Run(name, func(t *testing.T) {
			check.Equal(t, "refused", errors.Is(installRows(t, groups, nil), errRow), true)
		})
	}
}

func TestRowThatRepeatsALinkIsRefused(t *testing.T) {
	t.Parallel()
	var clients [][]byte
	var subscriptions []int64
	for id := int64(2); id < 2*longList; id++ {
		clients = append(clients, storedClient(string(rune('a'+id)), id))
		subscriptions = append(subscriptions, id, NoOffset)
	}
	groups := [][]byte{storedGroup("G", 1, clients...), storedGroup("H", 99, storedClient("c", 100))}
	offset := []int64{1, 0, 0}
	for name, c := range map[string]struct {
		links   []int64
		refused bool
	}{
		"each link once":           {slices.Concat(offset, subscriptions), false},
		"offset":                   {slices.Concat(offset, offset), true},
		"offset in a long list":    {slices.Concat(offset, subscriptions, offset), true},
		"subscription of a client": {[]int64{2, NoOffset, 2, NoOffset}, true},
	} {
		t.Run(name, func(t *testing.T) {
			if err := installRows(t, groups, c.links); c.refused {
				check.Equal(t, "refused", errors.Is(err, errRow), true)
			} else {
				check.NoError(t, err)
			}
		})
	}
}
