package queue

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// runningSummary is the summary of a store that was killed, and whose records lie below its checkpoint.
var runningSummary = SummaryFile{Path: "/summary", Cache: [32]byte{2}, Synced: 1, CutAt: 5000}

const recentPath = "/summary" + recentSuffix

// runningSet returns a set whose topics have five units each, and are in its summary.
func runningSet(t *testing.T, disk vfs.FS, topics int) *Set {
	noError(t, disk.MkdirAll("/cq"))
	s := openSummarized(t, disk, runningSummary)
	fillTopics(t, s, topics, 5)
	save(t, s, 1)
	return s
}

func save(t rapid.TB, s *Set, synced int64) {
	t.Helper()
	noError(t, errors.Join(flush(s, true), s.SaveSummary(synced)))
}

func TestStartAfterACrashOpensOnlyTheWrittenQueues(t *testing.T) {
	const topics = 20
	stored := vfs.NewMem(&steppingClock{step: 1})
	s := runningSet(t, stored, topics)
	put(t, s.Get("T7", 0), 5, Unit{Phy: 6000, Size: 50})
	noError(t, flush(s, false))
	f := func(name string, change func(*SummaryFile), wantOpened int, wantMax int64) {
		file, opened := runningSummary, map[string]bool{}
		change(&file)
		s := openSummarized(t, vfs.Faulty(stored, func(op vfs.Op, path string, _, _ int64) error {
			if op == vfs.OpOpen {
				opened[path] = true
			}
			return nil
		}), file)
		if a, b := s.Get("T7", 0).Max(), s.Get("T8", 0).Max(); len(opened) != wantOpened || a != wantMax || b != a {
			t.Errorf("%s: %d files were opened, and the queues end at %d and %d", name, len(opened), a, b)
		}
	}
	f("kill", func(*SummaryFile) {}, 1, 5)
	f("power loss", func(file *SummaryFile) { file.Cache = [32]byte{3} }, topics, 5)
	f("a checkpoint before the last units", func(file *SummaryFile) { file.CutAt = 500 }, topics, 4)
}

func TestStampsCountOnlyInAKnownPageCache(t *testing.T) {
	stored, file := vfs.NewMem(&steppingClock{step: 1}), runningSummary
	file.Cache = [32]byte{}
	s := openSummarized(t, stored, file)
	fillTopics(t, s, 1, 5)
	save(t, s, 1)
	disk, opens := countOpens(stored)
	if openSummarized(t, disk, file); opens.Load() == 0 {
		t.Fatal("the queue was not read")
	}
}

func TestSummaryDoesNotHideTheLossThatAStartHasFound(t *testing.T) {
	disk := vfs.NewMem(&steppingClock{step: 1})
	runningSet(t, disk, 1)
	noError(t, disk.WriteFileAtomic("/cq/T0/0/00000000000000000000", make([]byte, testFile)))
	for range 2 {
		s := openSummarized(t, disk, runningSummary)
		if !s.Odd() {
			t.Fatal("the loss was not noticed")
		}
		save(t, s, 1)
	}
}

func TestSummaryCostsAsMuchAsTheTopicsInUse(t *testing.T) {
	const topics, saves = 1500, 20
	stored, written, stats := vfs.NewMem(&steppingClock{step: 1}), map[string]int{}, 0
	runningSet(t, stored, topics)
	counting := false
	s := openSummarized(t, vfs.Faulty(stored, func(op vfs.Op, path string, _, _ int64) error {
		if counting && op == vfs.OpStat {
			stats++
		} else if counting && strings.HasPrefix(path, "/summary") {
			written[path]++
		}
		return nil
	}), runningSummary)
	if s.SummaryBehind() {
		t.Fatal("an idle set asks for a summary")
	}
	work := func() {
		clear(written)
		counting, stats = true, 0
		for i := range int64(saves) {
			q := s.Get("T7", 0)
			put(t, q, q.Max(), Unit{Phy: 600 + q.Max(), Size: 50})
			save(t, s, 2+i)
		}
		counting = false
	}
	save(t, s, 1)
	if work(); written[runningSummary.Path] > 0 || written[recentPath] == 0 || stats > 10*saves {
		t.Fatalf("operations %v, and %d calls of stat", written, stats)
	}
	noError(t, s.CorrectMin(150))
	if !s.SummaryBehind() {
		t.Fatal("retention does not ask for a summary")
	}
}

func TestUnusableSecondPartLeavesAnOutdatedSummary(t *testing.T) {
	disk := vfs.NewMem(&steppingClock{step: 1})
	s, file := runningSet(t, disk, 1500), runningSummary
	file.Synced = 2
	save(t, s, 2)
	recent, err := disk.ReadFile(recentPath)
	noError(t, err)
	f := func(name, path string, data []byte, wrong bool) {
		noError(t, disk.WriteFileAtomic(path, data))
		if openSummarized(t, disk, file).SummaryWrong() != wrong {
			t.Errorf("%s: want a wrong summary: %v", name, wrong)
		}
	}
	f("cut", recentPath, recent[:len(recent)-1], true)
	f("intact", recentPath, recent, false)
	put(t, s.Get("T7", 0), 5, Unit{Phy: 600, Size: 50})
	s.summary.parts.forgetWhole()
	save(t, s, 1)
	if _, err := disk.Stat(recentPath); err == nil {
		t.Error("the second part outlives its first")
	}
	f("of another first part", recentPath, recent, true)
	f("in place of the first part", file.Path, recent, true)
}

// describe returns the units of all queues, and their files after a flush.
func describe(t rapid.TB, s *Set, cutAt int64) (text string) {
	noError(t, errors.Join(s.Truncate(cutAt), flush(s, true)))
	for _, q := range s.All() {
		data, _ := s.fs.ReadFile(q.filePath(q.Max() / s.perFile() * s.perFile()))
		if q.Max() > 0 {
			text += fmt.Sprintf("%s to %d, odd %v: %x\n", q.key(), q.Max(), q.odd, data)
		}
	}
	return text
}

// Whatever has happened, and wherever a kill interrupts it, the stamps lead to the queues that their files do.
func TestStampsAndSecondPartAgainstTheFiles(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		disk := vfs.NewMem(&steppingClock{step: rapid.Int64Range(0, 1).Draw(rt, "clock step")})
		file, phy, rng := runningSummary, int64(100), rand.New(rand.NewPCG(1, 2))
		var s *Set
		open := func() {
			s = openSummarized(rt, disk, file)
			s.summary.parts.splitFrom = 1
			noError(rt, s.Truncate(file.CutAt))
		}
		open()
		var killed *vfs.Mem
		var killedAt SummaryFile
		until := -1
		disk.Inject(func(vfs.Op, string, int64, int64) error {
			if until--; until == 0 {
				killed, killedAt = disk.CrashClone(rng, vfs.CrashKeep), file
			}
			return nil
		})
		topic := func(rt *rapid.T) string { return fmt.Sprint("T", rapid.IntRange(0, 5).Draw(rt, "topic")) }
		queue := func(rt *rapid.T) *Queue { return s.GetOrCreate(topic(rt), rapid.Int32Range(0, 1).Draw(rt, "id")) }
		add := func(q *Queue, n int) {
			for range n {
				phy += 100
				noError(rt, q.Put(q.Max(), Unit{Phy: phy, Size: 50}))
			}
		}
		for i := range 12 {
			add(s.GetOrCreate(fmt.Sprint("T", i), 0), 3)
		}
		checkpoint := func(rt *rapid.T) {
			save(rt, s, phy+1)
			file.Synced, file.CutAt = phy+1, phy+1
			got, _, err := readSummary(disk, file.Path)
			noError(rt, err)
			want, err := s.summarizeTopics(s.names())
			noError(rt, err)
			for i := range got.topics {
				got.topics[i].stamp = noStamp
			}
			for i := range want {
				want[i].stamp = noStamp
			}
			if string(summary{topics: got.topics}.encode()) != string(summary{topics: want}.encode()) {
				rt.Fatalf("the summary lists %v, want %v", got.topics, want)
			}
		}
		checkpoint(rt)
		rt.Repeat(map[string]func(*rapid.T){
			"put":    func(rt *rapid.T) { add(queue(rt), rapid.IntRange(1, 12).Draw(rt, "units")) },
			"delete": func(rt *rapid.T) { s.Remove(topic(rt), 0) },
			"cut": func(rt *rapid.T) {
				q := queue(rt)
				q.Cut(max(q.Max()-2, 0))
			},
			"expire": func(rt *rapid.T) {
				noError(rt, errors.Join(flush(s, false), s.CorrectMin(rapid.Int64Range(0, file.Synced).Draw(rt, "to"))))
			},
			"flush":      func(rt *rapid.T) { noError(rt, flush(s, false)) },
			"checkpoint": checkpoint,
			"restart":    func(*rapid.T) { open() },
			"plan kill":  func(rt *rapid.T) { until = rapid.IntRange(1, 40).Draw(rt, "operations") },
			"": func(rt *rapid.T) {
				if killed == nil {
					killed, killedAt = disk.CrashClone(rng, vfs.CrashKeep), file
				}
				unstamped := killedAt
				unstamped.Cache[0] = math.MaxUint8
				read := openSummarized(rt, killed.CrashClone(rng, vfs.CrashKeep), unstamped)
				want := describe(rt, read, killedAt.CutAt)
				if got := describe(rt, openSummarized(rt, killed, killedAt), killedAt.CutAt); got != want {
					rt.Fatalf("with stamps:\n%s\nwithout:\n%s", got, want)
				}
				killed = nil
			},
		})
	})
}
