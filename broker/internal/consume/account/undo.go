package account

// Between returns the skips that reach into the offsets from begin to before end.
func (e *Entry) Between(k Key, begin, end int64) (skips []Skip) {
	e.edit(k, func(l skipSet) skipSet {
		for _, s := range l {
			if s.End > begin && s.Begin < end && begin < end {
				skips = append(skips, s)
			}
		}
		return l
	})
	return skips
}

// Restore takes back a Rewind for the messages from an offset on. skips is what Between returned before it.
// Of a skip that is not exact, all offsets count, because it is unknown which of them were read since.
func (e *Entry) Restore(k Key, offset int64, skips []Skip) {
	e.skipped = append(e.skipped, k.Topic)
	e.edit(k, func(l skipSet) skipSet {
		for _, s := range skips {
			s.Begin = max(s.Begin, offset)
			s.Others = 0
			if s.Begin < s.End {
				l = l.with(s)
			}
		}
		return l
	})
}
