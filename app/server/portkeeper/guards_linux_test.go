package portkeeper

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
)

func TestUnreadPullsAfterAPartlyReadFrame(t *testing.T) {
	var input []byte
	for i, request := range []int{11, 310, 11} {
		head := fmt.Sprintf(`{"code":%d,"language":"GO","version":317,"opaque":%d,"flag":0}`, request, i+1)
		input = binary.BigEndian.AppendUint32(input, uint32(4+len(head)))
		input = append(binary.BigEndian.AppendUint32(input, uint32(len(head))), head...)
	}
	for read, want := range map[int][]int32{0: {1, 3}, 4: {1, 3}, 8: {1, 3}, 30: {3}} {
		if got := unreadPulls(input[read:]); !slices.Equal(got, want) {
			t.Errorf("after %d bytes: pulls %v, want %v", read, got, want)
		}
	}
}
