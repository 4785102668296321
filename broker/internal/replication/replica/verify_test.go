package replica

import (
	"errors"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

// damagedMaster returns a master with three records, and the offset of the last, whose queue id is wrong.
func damagedMaster(t *testing.T) (m *still, at int64) {
	m = stillMaster(t, noRule, 0, 2)
	at = m.write(2)
	m.write(1)
	f := check.Must(m.disk.Open(m.store.Log.Segments()[0].Path))
	check.Must(f.WriteAt([]byte{1}, at+15))
	check.NoError(t, f.Close())
	return m, at
}

func TestMasterFindsTheDamageThatAReplicaHasRefused(t *testing.T) {
	m, at := damagedMaster(t)
	r := stillReplica(t, noRule).copyFrom(m, at)
	var pushed data
	check.NoError(t, pushed.decode(check.Must(m.cutters.Get().(*cutter).cut(3, at, batchBytes)).frame[4:]))
	check.Equal(t, "the replica refuses", errors.Is(r.appendFrame(&pushed), message.ErrCRC), true)

	again := &source{n: m.Node, epoch: 3, at: r.store.Log.Appended(), busy: true}
	check.Equal(t, "the master refuses", errors.Is(again.run(t.Context()), message.ErrCRC), true)
	check.Equal(t, "it reports the damage", m.store.Damaged() && m.ableChanged.Load() > 0, true)
}

func TestJavaSlaveGetsNoDamagedRecord(t *testing.T) {
	for _, distance := range []int64{-500, 0, 5} { // Its log may end inside a record.
		m, at := damagedMaster(t)
		conn := newTape()
		j := &javaSource{source: &source{n: m.Node, nc: conn, epoch: 3}}
		check.Equal(t, "refused", errors.Is(j.sendFrom(t.Context(), at+distance), message.ErrCRC), true)
		check.Equal(t, "reported and not sent", m.store.Damaged() && m.Sent() == 0, true)
	}
}
