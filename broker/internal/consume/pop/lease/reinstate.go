package lease

// Save returns the operation that gives a queue its present state again after a deletion. It
// reports false if the consumer offset says it all.
func (t *Table) Save(k Key) (Op, bool) {
	if p := t.Progress(k); p.InFlight == 0 && p.Cancelled == 0 {
		return Op{}, false
	}
	q := *t.queues[k]
	for _, link := range q.copies { // The retry queue may not come back with this one.
		q.forget(link)
	}
	q.copies = nil
	var c coder
	t.codeQueue(&c, &q, linesVersion)
	return Op{Kind: Reinstate, Key: k, Saved: string(c.data)}, true
}

func (t *Table) reinstate(op *Op) bool {
	decodeInto := func(t *Table) bool {
		c := newDecoder([]byte(op.Saved))
		q := t.ensure(op.Key)
		t.codeQueue(&c, q, linesVersion)
		return c.in.Finish() == nil && len(q.copies) == 0
	}
	// The trial keeps a malformed state out of t.
	return t.queues[op.Key] == nil && decodeInto(NewTable()) && decodeInto(t)
}
