package units

import (
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/queue"
)

func encodeList(list ...queue.Unit) []byte {
	var l List
	for _, u := range list {
		l.Add(u)
	}
	return l.Data
}

func TestListHoldsOnlyUnitsOfEarlierRecords(t *testing.T) {
	good := []queue.Unit{{Phy: 100, Size: 200, Tags: -7}, {Phy: 100, Size: 200, Tags: -7}, {Phy: 800, Size: 200}}
	check.Equal(t, "the units", slices.Equal(check.Must(DecodeList(encodeList(good...), 1000)), good), true)
	for name, data := range map[string][]byte{
		"a unit that ends later": encodeList(queue.Unit{Phy: 801, Size: 200}),
		"units out of order":     encodeList(good[2], good[0]),
		"a size of no record":    encodeList(queue.Unit{Phy: 100, Size: ForgottenSize}),
		"a part of a unit":       encodeList(good[0])[:3],
	} {
		_, err := DecodeList(data, 1000)
		check.Equal(t, name+" is refused", err != nil, true)
	}
}

func FuzzDecodeList(f *testing.F) {
	f.Add(encodeList(queue.Unit{Phy: 100, Size: 200, Tags: 3}))
	f.Fuzz(func(t *testing.T, data []byte) {
		list, _ := DecodeList(data, 1<<40)
		again := check.Must(DecodeList(encodeList(list...), 1<<40))
		check.Equal(t, "the units", slices.Equal(again, list), true)
	})
}
