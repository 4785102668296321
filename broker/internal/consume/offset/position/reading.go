package position

// Reading is what a replica has served of a queue to a group. A commit alone does not show whether the messages below
// it were received. The reading does.
type Reading struct {
	// Every message in [First, End) was delivered or filtered, or left out by the consumer while it was stored.
	First, End int64
	// Next is where the last pull was told to go on. It is None before the first pull.
	Next int64
	// lowest is the lowest offset that this replica was asked for since it last moved a consumer.
	lowest Optional
	// reported is the highest end that a follower has reported since this replica's last pull.
	reported int64
}

// Unread is the reading of a queue that the group has not pulled.
var Unread = Reading{Next: None}

// Answer describes the answer to a pull.
type Answer struct {
	// Offset is where the pull has asked to read, and Next where it is told to go on.
	Offset, Next int64
	// Min is the start of the queue.
	Min int64
	// Moved is set if Next is the broker's choice, and not the end of what the pull has read.
	Moved bool
}

// Serve notes an answer. If the consumer has jumped ahead, it returns the first offset that it has left out.
func (r *Reading) Serve(a Answer) (jumpedFrom Optional) {
	if reached := max(r.End, r.Next); r.Next != None && a.Offset > reached && !a.Moved {
		jumpedFrom = some(reached)
	}
	r.noteAsked(a.Offset)
	// Retention has deleted the messages between the range and the start of the queue.
	resumesAfterExpiry := a.Offset > r.End && r.End < a.Min
	switch {
	case a.Moved:
		*r = Reading{First: a.Next, End: a.Next}
	case a.Offset < a.Min: // The consumer does not have the messages from its offset on.
		r.First = min(r.First, a.Offset)
		r.End = min(r.End, a.Offset)
	case r.Next != None && a.Offset <= r.End && a.Next >= r.First:
		r.First = min(r.First, a.Offset)
		r.End = max(r.End, a.Next)
	case r.Next == None || resumesAfterExpiry:
		// The broker moves a consumer at most to the start of the queue. So the consumer itself has
		// chosen to leave out any messages between that start and its offset.
		r.First = a.Min
		r.End = a.Next
	case a.Offset > r.End:
		r.End = a.Next
	}
	r.Next = a.Next
	r.reported = 0
	return jumpedFrom
}

func (r *Reading) noteAsked(offset int64) {
	if !r.lowest.IsSet || offset < r.lowest.Offset {
		r.lowest = some(offset)
	}
}

// Lowest returns the lowest offset that was asked for since the last move.
func (r *Reading) Lowest() Optional { return r.lowest }

// NoteMove tells a reading that another replica, as master, has moved the group to a target since its last pull.
func (r *Reading) NoteMove(target int64) {
	r.lowest = Optional{}
	r.cut(target)
}

// extend adds the range that a follower has served. committed is the group's offset.
func (r *Reading) extend(first, end, committed int64) {
	r.reported = max(r.reported, end)
	// Its consumer was moved past expired messages, which count as missed when a commit passes them.
	hasGap := r.Next > max(r.End, committed)
	isAhead := r.Next != None && r.End >= end
	if hasGap || isAhead {
		return
	}
	if r.Next == None || first > r.End {
		r.First = first
	}
	r.First = min(r.First, first)
	r.End = end
	r.Next = end
}

// cut forgets what was served from an offset on.
func (r *Reading) cut(end int64) {
	r.First = min(r.First, end)
	r.End = min(r.End, end)
	r.Next = min(r.Next, end)
	r.reported = min(r.reported, end)
}

// Delivered returns the offset up to which the present consumer has been served.
func (r *Reading) Delivered() int64 { return max(min(r.End, r.Next), 0) }

// Explains reports whether the pulls since the last move account for a commit that takes the group from one offset
// to another: the consumer has asked for the messages to which it goes back, or was served those that it passes.
func (r *Reading) Explains(from, to int64) bool {
	if to < from {
		return r.lowest.IsSet && r.lowest.Offset <= to
	}
	return to <= max(from, r.Next, r.reported)
}
