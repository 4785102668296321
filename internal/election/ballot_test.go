package election

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

const testGroup = 77

// replicas builds replicas 1, 2, ... from descriptions such as "2:100 restarted waited". A position
// means that the replica has reported; "-" means that it has not.
func replicas(descriptions ...string) (list []Replica) {
	for i, text := range descriptions {
		words := strings.Fields(text)
		has := func(word string) bool { return slices.Contains(words, word) }
		r := Replica{ID: int64(i + 1), Addr: fmt.Sprint("b", i+1), Member: !has("outside")}
		if has("waited") {
			r.Waited = Grace
		}
		var log Position
		if _, err := fmt.Sscanf(words[0], "%d:%d", &log.Epoch, &log.End); err == nil {
			r.Report = &Report{
				Log: log, Synced: log, Continuous: !has("restarted") && !has("torn") && !has("unplugged"),
				Torn: has("torn"), LostPower: has("unplugged"),
				Partial: has("partial"), Suspended: has("suspended"), Known: Membership{Group: testGroup},
			}
			if has("torn") {
				r.Report.Synced.End -= 50
			}
			if has("stranger") {
				r.Report.Known.Group = 0
			}
		}
		list = append(list, r)
	}
	return list
}

func elected(ids ...int64) Verdict     { return Verdict{Complete: ids} }
func lossy(ids ...int64) Verdict       { return Verdict{Complete: ids, Lossy: true} }
func doubtful(ids ...int64) Verdict    { return Verdict{Complete: ids, Doubtful: true} }
func waitsFor(addrs ...string) Verdict { return Verdict{Missing: addrs} }
func inGrace(addrs ...string) Verdict  { return Verdict{Missing: addrs, InGrace: true} }

// In each case one disk of three may lack a confirmed record, and replica 1 was the master.
func TestDecideUnderADiskMajority(t *testing.T) {
	for name, c := range map[string]struct {
		replicas []Replica
		want     Verdict
	}{
		"a survivor that kept running":  {replicas("-", "1:90", "-"), elected(2)},
		"all have lost power":           {replicas("1:80 unplugged", "1:90 unplugged", "1:70 unplugged"), elected(2)},
		"one stays off":                 {replicas("-", "1:80 unplugged waited", "1:90 unplugged waited"), elected(3)},
		"one disk is no witness":        {replicas("-", "1:90 unplugged waited"), waitsFor("b1")},
		"nor is the master's":           {replicas("1:90 unplugged waited", "-"), waitsFor("b2")},
		"a log that only has restarted": {replicas("-", "1:90 restarted waited"), elected(2)},
		"the other stores are replaced": {replicas("1:90 unplugged waited"), lossy(1)},
		"and it has kept its power":     {replicas("1:90 restarted waited"), elected(1)},
		"a torn log is no second disk":  {replicas("1:80 unplugged", "1:90 torn", "1:70 torn"), lossy(2)},
	} {
		b := Ballot{Group: testGroup, Replicas: c.replicas, Unsynced: 1, Former: 1}
		if got := b.Decide(); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestDisksOfARule(t *testing.T) {
	for _, c := range []struct{ size, copies, disks int }{
		{1, 0, 1}, {2, 0, 2}, {3, 0, 2}, {4, 0, 3}, {5, 2, 2}, {5, 4, 3},
	} {
		r := Rule{Copies: int32(c.copies), DiskMajority: true}
		if r.Disks(c.size) != c.disks || r.Unsynced(c.size) != c.size-c.disks {
			t.Errorf("%+v: %d disks, %d unsynced", c, r.Disks(c.size), r.Unsynced(c.size))
		}
	}
}

func TestDecide(t *testing.T) {
	for _, c := range []struct {
		name     string
		laggards int
		former   int64
		replicas []Replica
		want     Verdict
	}{
		{"whole set: one report is enough", 0, 1, replicas("-", "1:90", "-"), elected(2)},
		{"whole set: every running member will do", 0, 1, replicas("-", "1:90", "1:100"), elected(2, 3)},
		{"a replica outside proves nothing", 0, 1, replicas("-", "-", "1:100 outside waited"), waitsFor("b1", "b2")},
		{"a joining member proves nothing", 0, 1, replicas("-", "1:90 partial", "-"), waitsFor("b1", "b3")},
		{"two copies: one report is too few", 1, 1, replicas("-", "1:100 waited", "-"), waitsFor("b1", "b3")},
		{"two copies: the longer log", 1, 1, replicas("-", "1:90", "1:100"), elected(3)},
		{"two copies: the later epoch", 1, 1, replicas("-", "2:90", "1:100"), elected(2)},
		{"two copies: the master alone", 1, 1, replicas("1:100", "-", "-"), elected(1)},
		{"two copies: not behind two of three", 1, 1, replicas("1:100", "1:90", "1:80"), elected(1, 2)},
		{"two of five need four reports", 3, 1,
			replicas("-", "-", "1:9 waited", "1:9 waited", "1:9 waited"), waitsFor("b1", "b2")},
		{"an old copy alone", 0, 1, replicas("-", "1:50 restarted waited", "-"), waitsFor("b1", "b3")},
		{"all have restarted", 0, 1, replicas("1:90 restarted", "1:50 restarted", "1:90 restarted"), elected(1, 3)},
		{"a majority at first", 0, 1, replicas("-", "1:50 restarted waited", "1:90 restarted"), inGrace("b1")},
		{"a majority later", 0, 1, replicas("-", "1:50 restarted waited", "1:90 restarted waited"), elected(3)},
		{"torn stores are no majority", 0, 1, replicas("-", "1:90 torn waited", "1:90 restarted waited"), waitsFor("b1")},
		{"the survivor of a pair", 0, 1, replicas("-", "1:90 restarted waited"), elected(2)},
		{"the torn survivor of a pair", 0, 1, replicas("-", "1:90 torn waited"), waitsFor("b1")},
		{"all are torn", 0, 1, replicas("1:80 torn", "1:100 torn", "1:90 torn"), lossy(2)},
		{"an unsynced tail may have holes", 0, 1, replicas("1:120 torn", "1:100 restarted"), elected(2)},
		{"a synced tail beats an old copy", 0, 1, replicas("1:120 torn", "1:60 restarted"), elected(1)},
		{"an intact log beats its torn equal", 0, 1, replicas("1:150 torn", "1:100 restarted"), elected(2)},
		{"also if it comes first", 0, 1, replicas("1:100 restarted", "1:150 torn"), elected(1)},
		{"torn members wait for the others", 0, 1, replicas("1:80 torn", "- outside"), inGrace("b2")},
		{"but not for ever", 0, 1, replicas("1:80 torn waited", "- outside"), lossy(1)},
		{"a replica outside has kept more", 0, 1, replicas("1:80 torn", "1:90 outside"), lossy(2)},
		{"a store of unknown origin", 0, 1, replicas("1:80 torn", "9:90 outside stranger"), lossy(1)},
		{"a store without the log's beginning", 0, 1, replicas("1:80 torn", "1:90 outside partial"), lossy(1)},
		{"a partial member has the second copy", 1, 1,
			replicas("-", "1:100 partial waited", "1:90 waited"), waitsFor("b1", "b2")},
		{"a partial member that is not ahead vouches", 1, 1,
			replicas("-", "1:90 partial waited", "1:90 waited"), elected(3)},
		{"a partial member has what the master has lost", 0, 1,
			replicas("1:100 torn waited", "1:100 partial waited"), waitsFor("b2")},
		{"the master has synced all that a partial member has", 0, 1,
			replicas("1:150 torn", "1:100 partial"), elected(1)},
		{"two others need no partial member", 1, 1,
			replicas("1:90 restarted waited", "1:100 partial waited", "1:90 waited"), doubtful(1, 3)},
		{"with the whole set, one of them may have lost records", 0, 1,
			replicas("1:90 restarted waited", "1:100 partial waited", "1:90 restarted waited"), elected(1, 3)},
		{"a pair's shorter log may be an old copy", 0, 1,
			replicas("1:100 restarted suspended waited", "1:90 restarted waited"), doubtful(2)},
		{"torn logs count whole if nothing else covers", 1, 2,
			replicas("1:100 restarted suspended", "1:110 torn", "1:110 torn"), lossy(2, 3)},
		{"a member that has lost its log holds nothing up", 0, 1,
			replicas("1:80 torn", "1:200 torn partial"), lossy(1)},
		{"a suspended member has the second copy", 1, 1,
			replicas("-", "1:100 restarted suspended waited", "1:90 waited"), waitsFor("b1", "b2")},
		{"a suspended member vouches, and is not elected", 1, 1,
			replicas("-", "1:90 restarted suspended waited", "1:90 waited"), elected(3)},
		{"both copies were replaced", 1, 9, replicas("1:80 waited"), Verdict{}},
		{"all members were replaced", 0, 9, replicas("1:80 outside waited"), Verdict{}},
	} {
		b := Ballot{Group: testGroup, Replicas: c.replicas, Laggards: c.laggards, Former: c.former}
		if got := b.Decide(); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestFound(t *testing.T) {
	membership := func(setEpoch int32, laggards int, ids ...int64) Membership {
		m := Membership{Group: testGroup, Epoch: 1, SetEpoch: setEpoch, Master: ids[0], Laggards: laggards}
		m.Members = map[int64]string{}
		for _, id := range ids {
			m.Members[id] = fmt.Sprint("b", id)
		}
		return m
	}
	none, all := Membership{}, membership(1, 0, 1, 2, 3)
	for _, c := range []struct {
		name     string
		replicas []Replica
		known    []Membership
		listed   []string
		want     Verdict
	}{
		{"a new group", replicas("0:0"), []Membership{none}, nil, elected(1)},
		{"nobody has reported", replicas("-"), nil, nil, Verdict{}},
		{"a name server knows another broker", replicas("0:0"), []Membership{none}, []string{"b2"}, waitsFor("b2")},
		{"that broker reports", replicas("0:0", "1:90"), []Membership{none, membership(2, 0, 2)}, []string{"b2"}, elected(2)},
		{"a member is missing", replicas("1:90 waited", "1:90 waited"), []Membership{all, all}, nil, waitsFor("b3")},
		{"the newest membership counts", replicas("1:90", "1:80"), []Membership{membership(2, 0, 1), all}, nil, elected(1)},
		{"also if it comes last", replicas("1:80", "1:90"), []Membership{all, membership(2, 0, 2)}, nil, elected(2)},
		{"the only member is torn", replicas("1:90 torn"), []Membership{membership(1, 0, 1)}, nil, lossy(1)},
		{"a new group has nothing to lose", replicas("0:90 torn"), []Membership{none}, nil, elected(1)},
		{"members were emptied", replicas("0:0", "1:90", "0:0"), []Membership{none, all, none}, nil, elected(2)},
		{"both copies were emptied", replicas("0:0", "1:90", "0:0"),
			[]Membership{none, membership(1, 1, 1, 2, 3), none}, nil, Verdict{}},
		{"the master has survived them", replicas("1:90", "0:0", "0:0"),
			[]Membership{membership(1, 1, 1, 2, 3), none, none}, nil, elected(1)},
		{"a partial member has the last copy", replicas("0:0", "1:100 partial", "1:90"),
			[]Membership{none, membership(1, 1, 1, 2, 3), membership(1, 1, 1, 2, 3)}, nil, Verdict{}},
		{"the others cover without it", replicas("1:90", "1:100 partial", "1:90"),
			[]Membership{all, all, all}, nil, elected(1, 3)},
		{"stores of two groups", replicas("1:90", "1:90"), []Membership{membership(1, 0, 1), {Group: 5}}, nil, Verdict{}},
		{"a log without a membership", replicas("3:90"), []Membership{none}, nil, inGrace()},
		{"the same later", replicas("3:90 waited"), []Membership{none}, nil, elected(1)},
	} {
		for i, known := range c.known {
			c.replicas[i].Report.Known, c.replicas[i].Report.Listed = known, c.listed
		}
		if got, _ := Found(c.replicas); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestDecodeRefuses(t *testing.T) {
	for _, text := range []string{
		``, `[]`, `{"Floor":-1}`, `{"Floor":2147483646}`, `{"Log":{"Epoch":2147483647}}`, `{"Known":{"Laggards":1}}`,
		`{"Listed":["` + strings.Repeat("a", maxEncoded) + `"]}`,
	} {
		if _, err := Decode[Report](text); err == nil {
			t.Errorf("%.40q is a report", text)
		}
	}
	for _, r := range []Rule{
		{}, {MinInSync: 1, Copies: 2}, {MinInSync: 1, Copies: -1}, {MinInSync: 9}, {MinInSync: 1, MinZones: 9},
	} {
		if r.Valid(8) {
			t.Errorf("%+v is a rule", r)
		}
	}
}

// FuzzReport checks that an accepted report survives encoding, and elects only its own replica.
func FuzzReport(f *testing.F) {
	f.Add(Encode(*replicas("1:90 torn")[0].Report))
	f.Add(`{"Known":{"Group":1,"Members":{"1":"b1"},"Laggards":1,"Master":1},"Listed":["x"]}`)
	f.Fuzz(func(t *testing.T, text string) {
		r, err := Decode[Report](text)
		if err != nil || len(Encode(r)) > maxEncoded {
			return
		}
		if again, err := Decode[Report](Encode(r)); err != nil || Encode(again) != Encode(r) {
			t.Fatalf("%+v became %+v, %v", r, again, err)
		}
		b := Ballot{Replicas: []Replica{{ID: 1, Addr: "b1", Member: true, Report: &r}, {ID: 2, Addr: "b2"}}}
		found, _ := Found(b.Replicas)
		if slices.Contains(found.Complete, 2) || slices.Contains(b.Decide().Complete, 2) {
			t.Fatalf("%+v elects a silent replica", r)
		}
	})
}

func TestLaggardsOfARule(t *testing.T) {
	for copies, want := range map[int32]int{0: 0, 1: 2, 2: 1, 3: 0, 4: 0} {
		r := Rule{MinInSync: max(copies, 1), Copies: copies}
		if got := r.Laggards(3); got != want || !r.Valid(4) || r.IsZero() {
			t.Errorf("%+v: %d laggards, want %d; valid: %t, zero: %t", r, got, want, r.Valid(4), r.IsZero())
		}
	}
}

func TestDecodeTakesTheBounds(t *testing.T) {
	for _, text := range []string{`{}`, `{"Floor":2147483645}`, `{"Known":{"Laggards":1,"Members":{"1":"b1"}}}`} {
		if _, err := Decode[Report](text); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}
