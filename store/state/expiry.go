package state

// LogExpiredPut says that the log of a group has expired below a log offset. It never lowers that
// offset. A negative one removes it, for a store that has left its group. The change needs format
// level 4, and does not share a record with other kinds.
func LogExpiredPut(logOffset int64) Change { return Change{Kind: KindLogExpiredPut, Offset: logOffset} }

// LogExpired returns the offset of LogExpiredPut. Without one, each broker decides alone what has
// expired. It does not allocate.
func (t *Tables) LogExpired() (logOffset int64, found bool) { return getRow(&t.logExpiry, key{}) }

func (t *Tables) applyLogExpired(c *Change, timeMs int64) {
	old, _ := t.LogExpired()
	if c.Offset >= old || c.isNothing() {
		t.put(c, timeMs)
	}
}
