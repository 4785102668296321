package identity

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// TestName plays claims. Each is an id, then s for a slave, then + beside a living owner, = beside one that
// was last heard before the first claim, and - once that owner has been silent for long. ! assigns the name.
// With @, the claim comes from the address of 2, and with r it was refused for 1 before. Each dot
// lets 20 s pass before it, and a second passes anyway.
func TestName(t *testing.T) {
	for name, c := range map[string]struct{ claims, admitted, reported string }{
		"the first gets the name":            {"1 1+", "yy", "[]"},
		"an earlier release has no id":       {"1 0+", "yy", "[]"},
		"a broker is made again":             {"1 2 3", "yyy", "[]"},
		"a restart gives a stranger nothing": {"1 2+ 2+ 2 1", "ynnny", "[2 2]"},
		"one claim makes a stranger":         {"1 2+ 2", "ynn", "[2]"},
		"nor do its slaves enter":            {"1 2s+ 2+ 2s", "ynnn", "[2 2]"},
		"a slave makes no stranger":          {"1 2s+ 2", "yny", "[2]"},
		"the owner only seemed to live":      {"1 2= 2= 2-", "ynny", "[]"},
		"the owner hangs later":              {"1 2= 2+ 2-", "ynnn", "[2 2]"},
		"the owner returns beside another":   {"1 2 1+ 1 1s 2", "yynnny", "[2 1 2 1 2 1]"},
		"its disks return":                   {"1 2 1@+ 1s 1", "yynny", "[2 1 2 1 2 1]"},
		"it returns at other addresses":      {"1 2 1+ 1 1. 1. 1. 1!", "yynnnnny", "[2 1 2 1 2 1 2 1 2 1]"},
		"it returns at the last address":     {"1 2 1+ 1@", "yyny", "[2 1 2 1]"},
		"the owner stays away":               {"1 2+ 2 2. 2. 2. 1", "ynnnnny", "[2 2 2 2]"},
		"a forgotten stranger comes first":   {"2r 2r. 1", "nny", "[2 2]"},
		"its slave comes first":              {"2sr 2 1", "nny", "[2 2]"},
		"it comes after the owner has left":  {"1 2r", "yn", "[2]"},
		"a refused slave makes no stranger":  {"1 2s+ 2sr+ 2", "ynny", "[2 2]"},
		"a forgotten stranger is chosen":     {"2r 2! 2r 1", "nyyn", "[2 1]"},
		"a stranger gets an old address":     {"2 1+ 1@", "ynn", "[1]"},
		"an order outlasts a returning disk": {"1 2 1+ 2! 1@", "yynyn", "[2 1 1]"},
		"the displaced owner is remembered":  {"1 2 1 2", "yyyy", "[2 1]"},
		"the owner returns after others":     {"1 2 3 1", "yyyy", "[2 3]"},
		"a slave has the last copy":          {"1 2 1s+", "yyy", "[]"},
		"an operator chooses the stranger":   {"1 2+ 2! 2 1", "ynyyn", "[1]"},
		"an operator chooses the newcomer":   {"1 2 2! 1 1s", "yyynn", "[1 1]"},
		"an operator names nobody":           {"1 2!", "yn", "[]"},
	} {
		var n Name
		var admitted string
		var reported []uint64
		now := time.Unix(9, 0)
		for i, word := range strings.Fields(c.claims) {
			now = now.Add(time.Duration(1+20*strings.Count(word, ".")) * time.Second)
			claim := Claim{ID: uint64(word[0] - '0'), Addr: word[:1], Slave: strings.Contains(word, "s")}
			if strings.Contains(word, "@") {
				claim.Addr = "2"
			}
			if strings.Contains(word, "r") {
				claim.RefusedFor = 1
			}
			owner := map[byte]Presence{
				'+': {true, now}, '=': {true, time.Unix(10, 0)}, '-': {false, time.Unix(10, 0)},
			}[word[len(word)-1]]
			if strings.HasSuffix(word, "!") {
				check.Equal(t, name, n.Assign(claim.Addr), c.admitted[i] == 'y')
			} else {
				for _, h := range n.Claim(claim, owner, now) {
					reported = append(reported, h.ID)
				}
			}
			admitted += map[bool]string{true: "y", false: "n"}[n.Admits(claim)]
		}
		check.Equal(t, name, fmt.Sprint(admitted, reported), c.admitted+c.reported)
	}
}

func TestNameStaysSoundUnderAnyClaims(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	var n Name
	for i := range 5000 {
		before, text := n, fmt.Sprint(n)
		c := Claim{ID: rng.Uint64N(60), Addr: fmt.Sprint(rng.IntN(30)), Slave: rng.IntN(3) == 0}
		if rng.IntN(4) == 0 {
			c.RefusedFor = rng.Uint64N(60)
		}
		living := rng.IntN(2) == 0
		if rng.IntN(40) == 0 {
			n.Assign(c.Addr)
		} else if n.Claim(c, Presence{Living: living}, time.Unix(int64(i), 0)); living {
			check.Equal(t, "a living owner loses its name", Differ(before.Owner.ID, n.Owner.ID), false)
		}
		check.Equal(t, "the copy", fmt.Sprint(before), text)
		check.Equal(t, "bounded", max(len(n.Former), len(n.Strangers)) <= maxRemembered, true)
		seen := map[any]bool{}
		for _, h := range n.histories() {
			check.Equal(t, "an id twice", seen[h.ID], false)
			seen[h.ID] = true
			for _, addr := range h.Addrs {
				check.Equal(t, "an address twice", seen[addr], false)
				seen[addr] = true
			}
		}
	}
}

func TestOfTwoQuorumIDsOneYieldsOrTheyConflict(t *testing.T) {
	low, high := QuorumID(7<<randomBits, 1), QuorumID(7<<randomBits, 2)
	for a := Settled; a <= Drawn; a++ {
		for b := Settled; b <= Drawn; b++ {
			x, y := Quorum{low, a}, Quorum{high, b}
			conflict := a == Settled && b == Settled
			check.Equal(t, fmt.Sprint(x, y), fmt.Sprint(x.YieldsTo(y), y.YieldsTo(x), x.ConflictsWith(y)),
				fmt.Sprint(a > b, a <= b && !conflict, conflict))
			check.Equal(t, "the same id", x.YieldsTo(Quorum{low, b}) || x.ConflictsWith(Quorum{low, b}), false)
			check.Equal(t, "other founders", x.YieldsTo(Quorum{1, b}), false)
		}
	}
}

func TestConflictsAreMergedAndBounded(t *testing.T) {
	first, _ := Conflicts{}.With(Met("a", 1, "x"))
	list, changed := first.With(Met("a", 1, "x", "y"))
	check.Equal(t, "merged", fmt.Sprint(first, list, changed),
		"[a/1 [x] 1970-01-01T00:00:00Z] [a/1 [x y] 1970-01-01T00:00:00Z] true")
	again, changed := list.With(Met("a", 1, "y"))
	check.Equal(t, "repeated", changed || !reflect.DeepEqual(again, list), false)
	for i := range 100 {
		list, _ = list.With(Met("a", 1, fmt.Sprint(i)))
		list, _ = list.With(Met("b", uint64(i), "z"))
	}
	list, _ = list.With(MetTwin("a", 1, "x"))
	check.Equal(t, "sizes", fmt.Sprint(len(list), len(list[0].Other.Addrs)), fmt.Sprint(MaxConflicts+1, maxAddrs))
}

func TestMayBeLastCopy(t *testing.T) {
	slave := Origin{Holds: Extent{LastMs: 5}}
	for name, c := range map[string]struct {
		master Origin
		want   bool
	}{
		"an emptied master":              {Origin{Holds: Extent{FirstMs: 9}}, true},
		"another slave has followed it":  {Origin{Holds: Extent{FirstMs: 9}, Slaves: []int64{2}}, true},
		"this slave has had another log": {Origin{Holds: Extent{FirstMs: 9}, Slaves: []int64{1}}, false},
		"both were written at one time":  {Origin{Holds: Extent{FirstMs: 4}}, false},
		"its beginning is unknown":       {Origin{Holds: Extent{Start: 1, FirstMs: 9}}, false},
	} {
		check.Equal(t, name, MayBeLastCopy(1, false, slave, c.master), c.want)
		check.Equal(t, name+", at the same address", MayBeLastCopy(1, true, slave, c.master),
			c.want || c.master.Slaves != nil)
	}
}

func TestOnlyTheReplicasBesideTheLastMasterAreAwaited(t *testing.T) {
	n := Name{Owner: History{ID: 7}}
	note := func(id uint64, addr string, isMaster bool, present ...string) string {
		n.NoteReplica(Claim{ID: id, Addr: addr}, isMaster, present)
		return fmt.Sprint(n.Replicas)
	}
	check.Equal(t, "a master", note(7, "b", true, "c", "b"), "[b c]")
	check.Equal(t, "a follower", note(7, "a", false), "[a b c]")
	check.Equal(t, "another history", note(8, "x", true), "[a b c]")
	check.Equal(t, "after a replacement", note(7, "b", true, "a", "d"), "[a b d]")
}
