package delivery

// list holds polls, oldest first. They carry the links, so that no change allocates or searches.
type list[K comparable, R Request] struct {
	first, last *Poll[K, R]
	len         int
}

func (l *list[K, R]) push(p *Poll[K, R]) {
	if l.last == nil {
		l.first = p
	} else {
		l.last.next = p
	}
	p.prev = l.last
	l.last = p
	l.len++
}

func (l *list[K, R]) remove(p *Poll[K, R]) {
	if p.prev == nil {
		l.first = p.next
	} else {
		p.prev.next = p.next
	}
	if p.next == nil {
		l.last = p.prev
	} else {
		p.next.prev = p.prev
	}
	p.prev = nil
	p.next = nil
	l.len--
}
