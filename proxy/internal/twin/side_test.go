package twin

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/message"
)

const (
	// timeout bounds the wait for an effect that must come. It is no claim about speed.
	timeout = 45 * time.Second
	// timeMargin separates the time of a reset from the times of messages.
	timeMargin = 50 * time.Millisecond
	// leaseTime outlasts every program, and shortLease is the invisible time before a retry.
	leaseTime, shortLease = 30 * time.Minute, time.Second
	// recallTime is the delay of a timer message that is recalled at once.
	recallTime = 5 * time.Second
	// void ends the last line of a run that says nothing, and is therefore repeated once.
	void       = ", so the run is void"
	storedNote = "a remoting consumer sees"
	ok         = "ok"
)

// outgoing is a message to be sent.
type outgoing struct {
	body, tag string
	due       time.Time
}

// checkPending ends a run that was too slow to send or recall a timer message before it was due.
func (m outgoing) checkPending() {
	if !m.due.IsZero() && time.Until(m.due) < 0 {
		panic("a timer message was due before its request had ended" + void)
	}
}

// half is an open transaction.
type half struct {
	queue int
	end   func(how string) string
}

// delivery is a message that an application has received.
type delivery struct {
	queue  int    // It is -1 for a retry.
	filter filter // That of its request.
	text   string // All that the application can see of it, without what differs from run to run.
	// finish acknowledges, retries, extends or buries the message, and returns the status.
	finish func(how string) string
}

// producer and consumer are the clients of one protocol. A status is ok, or the code of an error.
type producer interface {
	// send also returns a function that commits, rolls back or recalls the message.
	send(how string, queue int, list []outgoing) (status string, end func(how string) string)
}

type consumer interface {
	// announce connects if need be, and tells the servers of the group's present filter.
	announce()
	disconnect(goodbye bool)
	// rebalance returns the queues that the consumer reads from now on.
	rebalance() []int
	// poll prepares one request, which its result makes. more means that the queue may have further messages.
	poll(queue, limit int, wait time.Duration) func() (got []delivery, status string, more bool)
}

// side is the run of one program on one product.
type side struct {
	*site
	program
	ctx          context.Context
	topic, group string
	producer     producer
	members      [2]consumer // Nil for one that is not running.
	joins, sent  int
	beforeSendMs int64 // A time just before the latest send, at which nothing was stored.
	version      int64 // Of the subscription.
	knownEpoch   int32 // See followSwitch.

	readQueues, writeQueues, permission int
	isEnabled                           bool
	wasRecreated                        bool
	topicChanges                        int

	halves     []half
	unfinished []delivery
	hasRetried bool // A popped message is due again.
	notes      []string
}

// transcript is the record of a run. It has a line for each step, one before them and one after them.
type transcript struct {
	lines []string
	began []time.Time // By line, so that a difference can be found in the servers' logs.
	// missesPop has the notes of the steps in which the answer to a pop may have been lost with a master, by line.
	missesPop map[int][]string
}

// run returns the transcript of a program.
func (at *site) run(ctx context.Context, p program) transcript {
	var lines []string
	var began []time.Time
	missesPop := map[int][]string{}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	name := rand.Text()[:12]
	s := &side{site: at, program: p, ctx: ctx, topic: "T" + name, group: "G" + name}
	defer func() { _ = attempt(s.cleanUp) }()
	for _, st := range slices.Concat([]step{{verb: "begin"}}, p.steps, []step{{verb: "end"}}) {
		s.notes = nil
		began = append(began, time.Now())
		mayMissPop := false
		err := attempt(func() {
			s.noticeSwitch() // An earlier switch excuses nothing in this step.
			epoch := s.knownEpoch
			s.do(st)
			mayMissPop = s.mayMissPop(epoch)
		})
		names := strings.NewReplacer(s.topic, "T", s.group, "G")
		if mayMissPop {
			missesPop[len(lines)] = strings.Split(names.Replace(strings.Join(s.notes, "\n")), "\n")
		}
		lines = append(lines, names.Replace(fmt.Sprint(st, " ", strings.Join(s.notes, "; "))))
		if err != nil { // The name of the side keeps two broken runs from being equal.
			lines[len(lines)-1] += fmt.Sprintf(" %s has broken off in %s: %v", at.Name, s.topic, err)
			break
		}
	}
	return transcript{lines, began, missesPop}
}

// attempt returns the panic with which a step has given up.
func attempt(f func()) (err any) {
	defer func() { err = recover() }()
	f()
	return nil
}

func (s *side) note(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}

func (s *side) await(what string, isDone func() bool) {
	deadline := time.Now().Add(timeout)
	for pause := 10 * time.Millisecond; !isDone(); pause = min(2*pause, 500*time.Millisecond) {
		if time.Now().After(deadline) {
			panic("waited in vain for " + what)
		}
		time.Sleep(pause)
	}
}

func (s *side) do(st step) {
	switch st.verb {
	case "begin":
		s.begin()
	case "end":
		s.end()
	case "send":
		s.send(st.how, st.queue, st.tags)
	case "decide":
		s.decide(st.how)
	case "read":
		s.read(st.member, st.n, nil)
	case "hold":
		s.hold(st)
	case "finish":
		s.finish(st.how)
	case "fail":
		s.fail(st.tags)
	case "postpone":
		s.postpone(st.n)
	case "suspend":
		s.suspend(st)
	case "late":
		s.commitLate(st)
	case "seek":
		s.seek(st)
	case "clone":
		s.clone(st)
	case "subscribe":
		s.subscribe(filter(st.how), st.n == 1)
	case "join":
		s.join(st.member)
	case "leave":
		s.leave(st.member, st.how == "goodbye")
	case "reconnect":
		if m := s.members[st.member]; m != nil {
			m.disconnect(false)
			s.awaitMembers(len(s.running()) - 1)
			m.announce()
			s.awaitMembers(len(s.running()))
		}
	case "lock":
		if m, _ := s.members[st.member].(*puller); m != nil && s.kind == orderly {
			s.rebalance()
			m.tryAllLocks()
		}
	default:
		s.operate(st)
	}
	s.settle()
}

func (s *side) begin() {
	s.version, s.readQueues, s.writeQueues = time.Now().UnixMilli(), 2, 2
	s.operate(step{verb: "open"})
	s.beginBackup()
	s.producer = remotingProducer{s}
	if s.usesGRPC() {
		s.producer = newGRPCProducer(s)
	}
	s.join(0)
}

// end reads all that is left, and the dead letters.
func (s *side) end() {
	s.do(step{verb: "open", n: maxQueues})
	s.leave(1, true)
	if s.hasRetried {
		s.read(0, 0, nil)
	}
	s.do(step{verb: "subscribe", how: "*"})
	for rounds := 0; rounds == 0 || len(s.unfinished) > 0; rounds++ {
		if rounds > 2*s.sent+2 {
			panic("acknowledged messages keep coming")
		}
		s.acknowledgeAll()
		s.read(0, 0, nil)
	}
	s.note("dead letters %v", s.stored(message.DLQPrefix+s.group))
	if s.usesGRPC() {
		s.note("%s %v", storedNote, s.stored(s.topic))
	}
}

func (s *side) send(how string, queue int, tags []string) {
	time.Sleep(timeMargin)
	s.beforeSendMs = time.Now().UnixMilli()
	time.Sleep(timeMargin)
	var list []outgoing
	for _, tag := range tags {
		s.sent++
		list = append(list, outgoing{body: fmt.Sprint("m", s.sent), tag: tag})
	}
	if s.kind == liteTopics { // They take no other type of message.
		how = "plain"
	} else if s.usesGRPC() {
		queue = 0
	}
	send := func(list ...outgoing) (bool, func(string) string) {
		status, end := s.producer.send(how, queue, list)
		list[0].checkPending()
		s.note("%s", status)
		return status == ok, end
	}
	switch m := list[0]; how {
	case "plain":
		for _, m := range list {
			send(m)
		}
	case "batch":
		send(list...)
	case "half":
		if isSent, end := send(m); isSent {
			s.halves = append(s.halves, half{queue, end})
		}
	default:
		before := s.maxOffset(s.topic, queue)
		m.due = time.Now().Add(2 * time.Second)
		if how == "recalled" { // A later message shows when the recalled one would have come.
			m.due = time.Now().Add(recallTime)
			if isSent, end := send(m); isSent {
				s.note("recall %s", end("recall"))
				m.checkPending()
			}
			m.body, m.due = m.body+"-later", m.due.Add(time.Second)
		}
		if isSent, _ := send(m); isSent {
			s.await("a delayed message", func() bool { return s.maxOffset(s.topic, queue) > before })
			if how != "delayed" && time.Until(m.due) > 0 && !s.allows(roundedTimers) {
				s.note("it is early")
			}
		}
	}
}

func (s *side) decide(how string) {
	if len(s.halves) == 0 {
		return
	}
	stored := func() (n int64) {
		for queue := range maxQueues {
			n += s.maxOffset(s.topic, queue)
		}
		return n
	}
	before := stored()
	if s.halves[0].queue >= max(s.readQueues, s.writeQueues) {
		s.allows(closedQueue)
		how = "rollback"
	}
	status := s.halves[0].end(how)
	s.halves = s.halves[1:]
	s.note("%s", status)
	if how == "commit" && status == ok {
		s.await("a committed message", func() bool { return stored() > before })
	}
}

func (s *side) running() []consumer {
	return slices.DeleteFunc(slices.Clone(s.members[:]), func(m consumer) bool { return m == nil })
}

func (s *side) join(member int) {
	if s.members[member] != nil {
		return
	}
	s.joins++
	id := fmt.Sprintf("%s@%d-%d", s.group, member, s.joins)
	switch {
	case s.kind == liteTopics:
		s.members[member] = &liteConsumer{grpcClient: grpcClient{side: s, id: id}, isSecond: member == 1}
	case s.usesGRPC():
		s.members[member] = &grpcClient{side: s, id: id}
	case s.pulls():
		s.members[member] = &puller{remotingMember: remotingMember{side: s, id: id}, next: map[int]int64{}}
	default:
		s.members[member] = &popper{remotingMember{side: s, id: id}}
	}
	s.members[member].announce()
	s.awaitMembers(len(s.running()))
}

func (s *side) leave(member int, goodbye bool) {
	m := s.members[member]
	if m == nil {
		return
	}
	if s.usesGRPC() { // A closed client makes no further call.
		s.acknowledgeAll()
	}
	s.members[member] = nil
	if p, _ := m.(*puller); p != nil && s.kind == orderly {
		s.allows(earlierLocks)
		p.unlock(0, 1, 2)
	}
	m.disconnect(goodbye)
	s.awaitMembers(len(s.running()))
}

// subscribe changes the filter of each member in turn. A simple consumer may just use it in its next receive.
func (s *side) subscribe(f filter, byReceive bool) {
	s.allows(ownSubscriptions)
	if s.kind == liteTopics {
		return
	}
	if s.hasRetried && s.judgesRetriesAnew(f) {
		return
	}
	s.filter = f
	s.version++
	if byReceive && s.usesGRPC() && s.members[1] == nil {
		s.read(0, 0, nil)
	} else {
		for _, m := range s.running() {
			m.announce()
		}
	}
	s.awaitFilter()
}

// judgesRetriesAnew reports whether only Apache applies a new filter to the messages that are due again.
func (s *side) judgesRetriesAnew(f filter) bool {
	s.allows(retryFilter)
	return s.popsInOrder() || f.isSQL() && !s.pulls()
}

// rebalance returns the queues of each member. The second round takes what the first has released.
func (s *side) rebalance() (queues [2][]int) {
	for range s.running() {
		for i, m := range s.members {
			if m != nil {
				queues[i] = m.rebalance()
			}
		}
	}
	return queues
}

// read starts a member if need be, which then makes one request for up to limit messages to each of its
// queues. With a limit of 0 it reads all that there is. got is what it has received just before.
func (s *side) read(member, limit int, got []delivery) {
	s.join(member)
	if s.hasRetried || s.kind == liteTopics { // Pops take retries, new messages and lite topics in a random order.
		limit = 0
	}
	for _, queue := range s.rebalance()[member] {
		got = append(got, s.readQueue(s.members[member], queue, limit)...)
	}
	got = append(got, s.readPastDeadLetters(s.members[member])...)
	if p, _ := s.members[member].(*puller); p != nil && s.wasRecreated && !s.allows(recreatedTopic) {
		p.awaitCommits()
	}
	if s.isReadable() && s.kind != liteTopics { // The retry of a lite topic may wait for the other member.
		s.hasRetried = false
	}
	s.receive(got)
}

// readPastDeadLetters reads once more, because a proxy can make a dead letter after it has answered.
func (s *side) readPastDeadLetters(m consumer) []delivery {
	if !s.hasRetried || !s.usesGRPC() {
		return nil
	}
	time.Sleep(time.Second)
	return s.readQueue(m, 0, 0)
}

// receive hands messages to the application.
func (s *side) receive(got []delivery) {
	slices.SortStableFunc(got, func(a, b delivery) int { return cmp.Compare(a.queue, b.queue) })
	for _, d := range got {
		s.note("%s", d.text)
	}
	s.unfinished = append(s.unfinished, got...)
}

func (s *side) readQueue(m consumer, queue, limit int) (got []delivery) {
	repeats := 0 // Of an empty pop.
	if !s.pulls() && s.filter != "*" && !s.allows(passedAgain) {
		repeats = 2
	}
	for range 2*s.sent + 10 {
		list, status, more := m.poll(queue, s.batchSize(limit), 0)()
		got = append(got, list...)
		switch {
		case !more && len(list) == 0 && mayBeOfSwitch(status) && s.followSwitch():
		case status != ok:
			s.note("queue %d: %s", queue, status)
			return got
		case limit > 0 && len(list) > 0, !more && repeats == 0:
			return got
		case !more:
			repeats--
			s.settle()
		}
	}
	panic("a queue has no end")
}

func (s *side) batchSize(limit int) int {
	if s.kind == liteTopics && s.batch > 1 { // A smaller one would be divided among the lite topics by chance.
		return 32
	}
	if s.popsInOrder() {
		return s.batch
	}
	return cmp.Or(limit, 32)
}

// finish deals with the oldest message that the application has not finished.
func (s *side) finish(how string) {
	if len(s.unfinished) == 0 {
		return
	}
	if how == "retry" && s.popsInOrder() && s.batch > 1 {
		s.allows(repeatedBatch)
		how = "ack"
	}
	if how == "retry" && s.unfinished[0].filter != s.filter && s.judgesRetriesAnew(s.filter) {
		how = "ack"
	}
	if s.wouldRepeatAsDeadLetter(s.unfinished[0], how) {
		how = "ack"
	}
	stored := func() int64 {
		return s.maxOffset(s.retryTopic(), 0) + s.maxOffset(message.DLQPrefix+s.group, 0)
	}
	before, epoch := stored(), s.epoch()
	status := s.unfinished[0].finish(how)
	s.note("%s", status)
	if how != "extend" {
		s.unfinished = s.unfinished[1:]
	}
	switch {
	case how != "retry" || status != ok:
	case s.popsInOrder():
		s.hasRetried = true
		s.outlastLease(epoch)
	default:
		s.hasRetried = !s.pulls()
		s.await("a retry", func() bool { return stored() > before })
	}
}

// outlastLease returns once one master has served for longer than a short lease, which began in the given epoch.
func (s *side) outlastLease(epoch int32) {
	for previous := int32(-1); previous != epoch; previous, epoch = epoch, s.epoch() {
		time.Sleep(shortLease + shortLease/2)
		s.settle()
	}
}

// fail sends messages, and fails the first that arrives until its retries are used up.
func (s *side) fail(tags []string) {
	s.do(step{verb: "send", how: "plain", tags: tags})
	for range 3 {
		s.acknowledgeAll()
		s.read(0, 0, nil)
		s.finish("retry")
	}
}

func (s *side) isReadable() bool { return s.isEnabled && s.permission&4 != 0 }

func (s *side) acknowledgeAll() {
	for _, d := range s.unfinished {
		if status := d.finish("ack"); status != ok && status != "" {
			s.note("ack: %s", status)
		}
	}
	s.unfinished = nil
	s.settle()
}

func (s *side) retryTopic() string {
	if s.pulls() {
		return message.RetryPrefix + s.group
	}
	return message.RetryPrefix + s.group + "_" + s.topic
}
