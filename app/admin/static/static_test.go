package static

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func wantError(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Fatalf("got %v, want an error with %q", err, part)
	}
}

// settled returns the layout in which all groups store the queues.
func settled(l *Layout, want []Queue, groups []string) *Layout {
	ends := map[body.MessageQueue]body.TopicOffset{}
	for _, item := range slices.Concat(want...) {
		ends[physicalQueue("T", item)] = body.TopicOffset{}
	}
	want = check.Must(decide("T", want, ends))
	stored := map[string]body.TopicConfigAndQueueMapping{}
	for _, group := range groups {
		stored[group] = l.Mapping(group, want, l.Epoch+1)
	}
	return check.Must(NewLayout("T", stored))
}

// fewestMoves tries every choice of the groups that get the larger share.
func fewestMoves(total int, groups []string, counts map[string]int) int {
	best := total
	for larger := range 1 << len(groups) {
		sum, kept := 0, 0
		for i, group := range groups {
			share := total/len(groups) + larger>>i&1
			sum, kept = sum+share, kept+min(share, counts[group])
		}
		if sum == total {
			best = min(best, total-kept)
		}
	}
	return best
}

func TestSpreadIsEvenAndMinimalAndReusesNoQueue(t *testing.T) {
	all := strings.Fields("a b c d e")
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		some := func() []string {
			groups := slices.Clone(all)
			rng.Shuffle(len(groups), func(i, j int) { groups[i], groups[j] = groups[j], groups[i] })
			return groups[:1+rng.IntN(len(groups))]
		}
		l := check.Must(NewLayout("T", nil))
		owners := map[body.MessageQueue]string{}
		for step := range 12 {
			what, groups := fmt.Sprintf("seed %d, step %d: ", seed, step), some()
			_, before := l.leaders(len(l.Queues))
			if step%4 == 0 {
				want := check.Must(l.Grow(len(l.Queues)+1+rng.IntN(9), groups))
				check.Equal(t, what+"moves of a growth", l.Moves(want), 0)
				l = settled(l, want, all)
			} else {
				want := check.Must(l.Spread(groups))
				check.Equal(t, what+"moves", l.Moves(want), fewestMoves(len(want), groups, before))
				l = settled(l, want, all)
				_, counts := l.leaders(len(want))
				for _, group := range groups {
					extra := counts[group] - len(want)/len(groups)
					check.Equal(t, what+"an even share", extra == 0 || extra == 1, true)
					delete(counts, group)
				}
				check.Equal(t, what+"other leaders", len(counts), 0)
				check.Equal(t, what+"moves of a repetition", l.Moves(check.Must(l.Spread(groups))), 0)
			}
			check.Equal(t, what+"unfinished", l.Unfinished(), "")
			for id, q := range l.Queues {
				for _, item := range q {
					use, physical := fmt.Sprint(id, item.Gen), physicalQueue("T", item)
					if owners[physical] == "" {
						owners[physical] = use
					}
					check.Equal(t, what+"the use of a physical queue", owners[physical], use)
				}
				if rng.IntN(3) == 0 { // The older items expire.
					l.Queues[id] = q[len(q)-1:]
				}
			}
			l = settled(l, l.Queues, all)
		}
	}
}

func TestNextLogicOffset(t *testing.T) {
	for end, want := range map[int64]int64{0: 20000, 4999: 20000, 5000: 30000, 10000: 30000} {
		check.Equal(t, fmt.Sprint("after ", end), nextLogicOffset(Item{LogicOffset: 10000}, end), want)
	}
}

// sixQueues returns groups of which a and b lead three queues each, with 7000 messages in each.
func sixQueues(t *testing.T) *staticFake {
	f := newStaticFake("a", "b", "c", "d", "e")
	check.NoError(t, f.grow(t.Context(), 6, "a", "b"))
	for _, q := range f.layout().Queues {
		f.ends[physicalQueue("T", q[0])] = 7000
	}
	return f
}

// watchOrder fails the test if a queue's messages can go to an item that precedes an earlier
// message's item. Clients with an old route send to the first group for as long as it leads.
func watchOrder(t *testing.T, f *staticFake) {
	newest := map[int32]int32{}
	f.after = func() {
		for id := range int32(6) {
			item := f.routed(id)
			check.Equal(t, "a queue has a route", item.BrokerName != "", true)
			check.Equal(t, "a route goes back", item.Gen < newest[id], false)
			newest[id] = item.Gen
			for group, c := range f.stored {
				q := Queue(c.MappingDetail.HostedQueues[id])
				check.Equal(t, group+" stores behind the route", q.Leader() == group && q.last().Gen < item.Gen, false)
			}
		}
	}
}

func checkRemapped(t *testing.T, f *staticFake, leaders string) {
	t.Helper()
	l := f.layout()
	check.Equal(t, "leaders", strings.Join(l.summary().Leaders, " "), leaders)
	check.Equal(t, "unfinished", l.Unfinished(), "")
	for _, q := range l.Queues {
		check.Equal(t, "the second item lies behind the first", len(q) == 1 || q[1].LogicOffset == 20000, true)
	}
	writes := f.writes
	check.Equal(t, "moved again", check.Must(Remap(t.Context(), f.client(), "T", strings.Fields(leaders))), 0)
	check.Equal(t, "writes of a repetition", f.writes, writes)
}

func TestRemappingIsFinishedWhereverItStopped(t *testing.T) {
	for _, next := range []string{"c d", "a b", "e"} {
		for limit, killed := 0, true; killed; limit++ {
			f := sixQueues(t)
			watchOrder(t, f)
			ctx, kill := context.WithCancel(t.Context())
			last := f.writes + limit
			f.before = func(_ string, rc code.Request) error {
				if rc == code.UpdateAndCreateStaticTopic && f.writes == last {
					kill()
				}
				return ctx.Err()
			}
			_, err := Remap(ctx, f.client(), "T", []string{"c", "d"})
			killed, f.before = err != nil, nil
			kill()
			check.Equal(t, "unfinished", f.layout().summary().Unfinished, killed && limit > 0)
			check.Must(Remap(t.Context(), f.client(), "T", strings.Fields(next)))
			checkRemapped(t, f, next)
		}
	}
}

// apacheWrites returns the requests with which Apache's tool moves the queues to c and d.
func apacheWrites(l *Layout) (writes []body.TopicConfigAndQueueMapping) {
	want := check.Must(l.Spread([]string{"c", "d"}))
	for i, group := range strings.Fields("c d a b c d e") {
		c := l.Mapping(group, want, l.Epoch+1000)
		for id, q := range c.MappingDetail.HostedQueues {
			if q = slices.Clone(q); i >= 4 {
				q[1].LogicOffset = 20000
			}
			if c.MappingDetail.HostedQueues[id] = q; q[0].BrokerName != group && q[1].BrokerName != group {
				c.MappingDetail.HostedQueues[id] = l.listOn(group, int(id))
			}
		}
		writes = append(writes, c)
	}
	return writes
}

func TestRemappingOfApachesToolIsFinished(t *testing.T) {
	for limit := 1; limit <= 7; limit++ {
		f := sixQueues(t)
		for _, w := range apacheWrites(f.layout())[:limit] {
			check.NoError(t, f.put(w, false))
		}
		check.Equal(t, "unfinished", f.layout().Unfinished() != "", limit < 7)
		taken := map[int32]int32{}
		for id := range int32(6) {
			taken[id] = f.routed(id).Gen
		}
		f.after = func() {
			for id, gen := range taken {
				check.Equal(t, "a route goes back", f.routed(id).Gen < gen, false)
			}
		}
		check.Must(Remap(t.Context(), f.client(), "T", []string{"c", "d"}))
		checkRemapped(t, f, "c d")
	}
}

func TestRemappingOutlastsAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for at, reached := 0, true; reached; at++ {
			f, requests := sixQueues(t), 0
			watchOrder(t, f)
			f.before = func(addr string, _ code.Request) error {
				if addr == "ns" {
					return nil
				}
				if requests++; requests == at+1 {
					return errors.New("connection reset")
				} else if requests == at+2 {
					return code.New(code.ServiceNotAvailable, "no master")
				}
				return nil
			}
			check.Equal(t, "moved", check.Must(Remap(t.Context(), f.client(), "T", []string{"c", "d"})), 6)
			reached, f.before = requests > at, nil
			checkRemapped(t, f, "c d")
		}
		f := sixQueues(t)
		f.names = f.names[1:]
		_, err := Remap(t.Context(), f.client(), "T", []string{"c"})
		wantError(t, err, "a: cannot update the queue 0")
		check.Equal(t, "unfinished after a refusal", f.layout().Unfinished(), "")
	})
}

func TestGroupThatRefusesStaticTopics(t *testing.T) {
	f := newStaticFake("a", "old")
	f.before = func(group string, rc code.Request) error {
		if group == "old" && rc == code.UpdateAndCreateStaticTopic {
			return code.New(code.RequestCodeNotSupported, "not served")
		}
		return nil
	}
	check.NoError(t, f.grow(t.Context(), 2, "a"))
	_, err := Remap(t.Context(), f.client(), "T", []string{"old"})
	wantError(t, err, "old: CODE: 3")
	check.Equal(t, "unfinished", f.layout().Unfinished(), "")
}

func TestStaticRefusals(t *testing.T) {
	remap := func(f *staticFake, groups ...string) error {
		_, err := Remap(t.Context(), f.client(), "T", groups)
		return err
	}
	wantError(t, remap(newStaticFake("a"), "a"), `there is no static topic "T"`)
	wantError(t, remap(sixQueues(t)), "no broker group is named")
	wantError(t, remap(sixQueues(t), "x"), `knows no broker group "x"`)
	wantError(t, sixQueues(t).grow(t.Context(), 5, "a"), "cannot decrease")
	wantError(t, sixQueues(t).grow(t.Context(), rocketmq.MaxStaticQueues+1, "a"), "from 1 to")
	for want, damage := range map[string]func(*body.TopicQueueMappingDetail){
		"is that of":            func(d *body.TopicQueueMappingDetail) { d.BrokerName = "x" },
		"has the scope":         func(d *body.TopicQueueMappingDetail) { d.Scope = "x" },
		"1 to 32768":            func(d *body.TopicQueueMappingDetail) { d.TotalQueues = 2e9 },
		"no broker group leads": func(d *body.TopicQueueMappingDetail) { d.TotalQueues++ },
		"not among":             func(d *body.TopicQueueMappingDetail) { d.HostedQueues[6] = nil },
		"out of range":          func(d *body.TopicQueueMappingDetail) { d.HostedQueues[0][0].QueueID = -1 },
		"only the last":         func(d *body.TopicQueueMappingDetail) { d.HostedQueues[0][0].LogicOffset = -1 },
		"does not increase": func(d *body.TopicQueueMappingDetail) {
			d.HostedQueues[0] = append(d.HostedQueues[0], d.HostedQueues[1]...)
		},
		"share the physical queue": func(d *body.TopicQueueMappingDetail) { d.HostedQueues[0][0].QueueID = 1 },
	} {
		f := sixQueues(t)
		damage(f.stored["a"].MappingDetail)
		wantError(t, remap(f, "c"), want)
	}
	_, err := NewLayout("T", map[string]body.TopicConfigAndQueueMapping{"a": {}})
	wantError(t, err, "an ordinary topic on a")
}

// A group was down with the first step of a remapping, while another remapping ran.
func TestContradictingRemappings(t *testing.T) {
	f := sixQueues(t)
	lost := apacheWrites(f.layout())[0]
	check.Must(Remap(t.Context(), f.client(), "T", []string{"e"}))
	f.stored["c"] = lost
	written := body.MessageQueue{Topic: "T", BrokerName: "c"}
	f.ends[written] = 2
	_, err := Remap(t.Context(), f.client(), "T", []string{"e"})
	wantError(t, err, "has 2 messages in the physical queue 0 on c")
	f.ends[written] = 0
	check.Must(Remap(t.Context(), f.client(), "T", []string{"e"}))
	checkRemapped(t, f, "e")
}

// Two tools have each given queue 0 to a receiver, and the first has told its giver.
func TestGiverChoosesBetweenTwoRemappings(t *testing.T) {
	f := newStaticFake("a", "b", "c")
	check.NoError(t, f.grow(t.Context(), 1, "a"))
	l := f.layout()
	toB, toC := check.Must(l.Spread([]string{"b"})), check.Must(l.Spread([]string{"c"}))
	check.NoError(t, errors.Join(f.put(l.Mapping("b", toB, l.Epoch+1), false),
		f.put(l.Mapping("a", toB, l.Epoch+2), false), f.put(l.Mapping("c", toC, l.Epoch+3), false)))
	f.ends[body.MessageQueue{Topic: "T", BrokerName: "b"}] = 2
	check.Must(Remap(t.Context(), f.client(), "T", []string{"b"}))
	check.Equal(t, "items", len(f.layout().Queues[0]), 2)
	check.Equal(t, "unfinished", f.layout().Unfinished(), "")
}

func TestFollowMovesBackOnlyToUndo(t *testing.T) {
	f := sixQueues(t)
	saved := f.layout()
	check.Must(Remap(t.Context(), f.client(), "T", []string{"c"}))
	_, err := f.layout().Follow(saved, false)
	wantError(t, err, "has moved to c since the file was written")
	back := check.Must(f.layout().Follow(saved, true))[0]
	check.Equal(t, "the items", fmt.Sprint(len(back), back.Leader(), back.last().QueueID), "3a3")
}

func TestDropStaticItemsFromTheMiddle(t *testing.T) {
	ctx, f := t.Context(), newStaticFake("a", "b", "c")
	check.NoError(t, f.grow(ctx, 1, "a"))
	f.ends[body.MessageQueue{Topic: "T", BrokerName: "a"}] = 5
	drop := func(group string) error { return DropItems(ctx, f.client(), "T", group) }
	check.Must(Remap(ctx, f.client(), "T", []string{"b"}))
	wantError(t, drop("b"), "b still leads the queue 0")
	check.Must(Remap(ctx, f.client(), "T", []string{"c"}))
	check.Equal(t, "holders", fmt.Sprint(f.layout().summary().Holders), "[a b]")
	wantError(t, drop("b"), "has messages on a that precede those on b, and no consumer group has read them")
	f.commit("a", "slow", 0, 4)
	f.commit("a", "fast", 0, 1)
	f.commit("c", "fast", 0, 9)
	wantError(t, drop("b"), `the consumer group "slow" has not consumed them`)
	f.commit("a", "slow", 0, 5)
	wantError(t, drop("b"), `the consumer group "fast" has not consumed them`)
	f.commit("a", "fast", 0, 5)
	check.NoError(t, drop("b"))
	for _, group := range f.names {
		check.Equal(t, "items on "+group, len(f.layout().listOn(group, 0)), 1)
	}
	check.Equal(t, "offsets on c", fmt.Sprint(f.offsets["c"]), "map[T@fast:map[0:9] T@slow:map[0:0]]")
	before := maps.Clone(f.stored)
	check.NoError(t, drop("b"))
	check.Equal(t, "the epoch after a repetition", f.layout().Epoch, before["a"].MappingDetail.Epoch)
}

func FuzzStaticFile(f *testing.F) {
	empty := check.Must(NewLayout("T", nil))
	l := settled(empty, check.Must(empty.Grow(2, []string{"a"})), []string{"a"})
	_, after := l.Files(check.Must(l.Spread([]string{"b"})), 7)
	f.Add(fastjson.Marshal(after))
	f.Fuzz(func(t *testing.T, data []byte) {
		var file File
		if fastjson.Unmarshal(data, &file) != nil {
			return
		}
		saved, err := file.Layout("T")
		if err != nil {
			return
		}
		want, err := l.Follow(saved, true)
		if err != nil {
			return
		}
		l.handover(want, 9)
		for id, q := range saved.Queues {
			check.Equal(t, "leader", want[id].Leader(), q.Leader())
		}
	})
}
