package clustercmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
)

const testQueues = 4

// producing is a cluster with the topic T, whose logs take some time for a sync.
type producing struct {
	*shell
	syncs  atomic.Int64
	onSync atomic.Pointer[func()] // It is called once, by the next sync.
}

func whileProducing(t *testing.T, o testcluster.Options, test func(*testing.T, *producing)) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		o.Keys = testcluster.Merge(o.Keys, testcluster.Keys{"flushDiskType": "SYNC_FLUSH"})
		o.FixedPorts = true
		p := &producing{shell: start(t, o)}
		for _, b := range p.Brokers {
			b.FS = vfs.Faulty(vfs.Unsynced{}, p.disk)
		}
		p.Crash(p.Brokers...)
		p.Restart(p.Brokers...)
		if o.Controllers > 0 {
			p.AwaitInSync(o.Brokers)
		}
		check.Eventually(t, "the topic is created", func() bool {
			exit, _, _ := p.run(fmt.Sprint("topic create T -queues ", testQueues), "")
			return exit == 0
		})
		p.syncs.Store(0)
		test(t, p)
	})
}

func (p *producing) disk(op vfs.Op, path string, _, _ int64) error {
	if op == vfs.OpSyncData && strings.Contains(path, "commitlog") {
		p.syncs.Add(1)
		if f := p.onSync.Swap(nil); f != nil {
			(*f)()
		}
		if len(p.Brokers) == 1 { // A follower would wait for the log's mutex, and virtual time with it.
			time.Sleep(10 * time.Millisecond) // It is the time of the disk.
		}
	}
	return nil
}

// numbered returns JSON lines whose bodies are their numbers, with some sharding keys.
func numbered(n, keys int) (lines []string) {
	for i := 1; i <= n; i++ {
		lines = append(lines, fmt.Sprintf(`{"body":"%d","orderingKey":"k%d","tag":"t"}`+"\n", i, i%keys))
	}
	return lines
}

// stored returns the numbers in T and how many repeat one, and checks their order in each queue.
func (p *producing) stored() (numbers lineSet, repeated int) {
	p.t.Helper()
	last := map[int]uint{}
	for line := range strings.Lines(p.ok("consume T -json", "")) {
		var m struct {
			Body  string
			Queue int
		}
		check.NoError(p.t, json.Unmarshal([]byte(line), &m))
		n := uint(check.Must(strconv.Atoi(m.Body)))
		if numbers.has(n) {
			repeated++
			continue
		}
		if n < last[m.Queue] {
			p.t.Errorf("line %d follows line %d in its queue", n, last[m.Queue])
		}
		last[m.Queue] = n
		numbers.add(n)
	}
	return numbers, repeated
}

func (p *producing) expectOnce(want string) {
	p.t.Helper()
	numbers, repeated := p.stored()
	check.Equal(p.t, "the stored lines", numbers.String(), want)
	check.Equal(p.t, "repeated lines", repeated, 0)
}

func TestLinesShareTheirSyncs(t *testing.T) {
	for _, keys := range []int{1, 50} {
		t.Run(fmt.Sprint(keys, " keys"), func(t *testing.T) {
			whileProducing(t, testcluster.Options{Brokers: 1}, func(t *testing.T, p *producing) {
				p.ok("produce T -json", strings.Join(numbered(300, keys), ""))
				if n := p.syncs.Load(); n > 5 {
					t.Errorf("%d syncs", n)
				}
				p.expectOnce("1-300")
				for id := range int32(testQueues) {
					for _, v := range p.Stored(p.Brokers[0].Addr, "T", id) {
						if v.Properties().Lookup(message.PropCluster) == nil {
							t.Fatalf("%s lacks the properties of a single message", v.Body())
						}
					}
				}
			})
		})
	}
}

func TestTypedLineIsSentAtOnce(t *testing.T) {
	whileProducing(t, testcluster.Options{Brokers: 1}, func(t *testing.T, p *producing) {
		in, typed := io.Pipe()
		exit := make(chan int)
		go func() { exit <- p.main(t.Context(), "produce T", in, io.Discard, io.Discard) }()
		for i := 1; i <= 2; i++ {
			check.Must(fmt.Fprintln(typed, i))
			check.Eventually(t, "the line is stored", func() bool {
				numbers, _ := p.stored()
				return len(numbers) == i
			})
		}
		check.NoError(t, typed.Close())
		check.Equal(t, "exit code", <-exit, 0)
	})
}

func TestDelayedLineAmongOthersWaits(t *testing.T) {
	whileProducing(t, testcluster.Options{Brokers: 1}, func(t *testing.T, p *producing) {
		lines := numbered(9, 1)
		lines[4] = `{"body":"5","orderingKey":"k0","deliverAt":"1h"}` + "\n"
		p.ok("produce T -json", strings.Join(lines, ""))
		p.expectOnce("1-4,6-9")
	})
}

func TestRefusedLineIsNamedWithAllThatAreStored(t *testing.T) {
	for _, keys := range []int{1, 50} {
		t.Run(fmt.Sprint(keys, " keys"), func(t *testing.T) {
			o := testcluster.Options{Brokers: 1, Keys: testcluster.Keys{"maxMessageSize": "4096"}}
			whileProducing(t, o, func(t *testing.T, p *producing) {
				lines := numbered(300, keys)
				lines[99] = `{"orderingKey":"k0","body":"` + strings.Repeat("x", 5000) + `"}` + "\n"
				input := strings.Join(lines, "")
				exit, _, stderr := p.run("produce T -json", input)
				report := regexp.MustCompile(`line 100: .*\(sent 99 messages before it, and ` +
					`(?:none after it|after it only the lines (\S+))\).*, and (.*) leaves it out`).
					FindStringSubmatch(stderr)
				if exit != 1 || report == nil || strings.Contains(stderr, "may or may not") {
					t.Fatalf("exit code %d: %s", exit, stderr)
				}
				p.expectOnce(strings.TrimSuffix("1-99,"+report[1], ","))
				p.ok("produce T -json "+report[2], input)
				p.expectOnce("1-99,101-300")
			})
		})
	}
}

func TestInterruptNamesTheLinesInDoubt(t *testing.T) {
	whileProducing(t, testcluster.Options{Brokers: 1}, func(t *testing.T, p *producing) {
		ctx, cancel := context.WithCancel(t.Context())
		p.onSync.Store(new(func() { cancel() }))
		var out output
		exit := p.main(ctx, "produce T -json", strings.NewReader(strings.Join(numbered(3000, 1), "")), &out, &out)
		p.ok("produce T", "9999") // The lines in doubt are confirmed with it.
		numbers, _ := p.stored()
		numbers = slices.DeleteFunc(numbers, func(r [2]uint) bool { return r[0] == 9999 })
		want := fmt.Sprintf("the lines %v may or may not have been stored (sent 0 messages", numbers)
		if len(numbers) == 1 {
			want = "this message may or may not have been stored (sent 0 messages"
		}
		if exit == 0 || !strings.Contains(out.String(), want) {
			t.Errorf("exit code %d, and %q lacks %q", exit, out.String(), want)
		}
	})
}

func TestLinesKeepTheirOrderThroughAFailover(t *testing.T) {
	whileProducing(t, testcluster.Options{Controllers: 1, Brokers: 3}, func(t *testing.T, p *producing) {
		addr := p.AwaitMaster("")
		master := p.Brokers[slices.IndexFunc(p.Brokers, func(b *testcluster.Server) bool { return b.Addr == addr })]
		sending, exit := make(chan struct{}), make(chan int)
		p.onSync.Store(new(func() { close(sending) }))
		lines := numbered(2500, 50)
		rest, writer := io.Pipe()
		input := io.MultiReader(strings.NewReader(strings.Join(lines[:2000], "")), rest)
		var out output
		go func() { exit <- p.main(t.Context(), "produce T -json", input, &out, &out) }()
		<-sending
		p.Crash(master)
		go func() {
			_, err := io.WriteString(writer, strings.Join(lines[2000:], ""))
			writer.CloseWithError(err)
		}()
		if <-exit != 0 {
			t.Fatal(out.String())
		}
		numbers, repeated := p.stored()
		check.Equal(t, "the stored lines", numbers.String(), "1-2500")
		if repeated > 0 || strings.Contains(out.String(), "twice") {
			t.Errorf("%d lines are stored twice, and the command says %q", repeated, out.String())
		}
	})
}

func TestQuotaOnlySlowsTheLinesDown(t *testing.T) {
	whileProducing(t, testcluster.Options{Brokers: 1}, func(t *testing.T, p *producing) {
		p.ok("quota set Topic:T messagesIn=2", "")
		p.ok("produce T -json", strings.Join(numbered(120, 50), ""))
		p.expectOnce("1-120")
	})
}

func TestLinesOfOneLightQueueAreNotSentSideBySide(t *testing.T) {
	var w window
	var a, b adminclient.Queue
	light := &adminclient.Outgoing{Properties: map[string]string{message.PropMultiDispatch: "%LMQ%a"}}
	w.add(&a, light, 1)
	check.Equal(t, "through the same queue", w.takes(&a, light), true)
	check.Equal(t, "through another", w.takes(&b, light), false)
	check.Equal(t, "a plain message", w.takes(&b, &adminclient.Outgoing{}), true)
}

func TestReportKeepsTheLinesThatWereSkipped(t *testing.T) {
	var skipped lineSet
	check.NoError(t, skipped.parse("2,20-22"))
	for _, bad := range []string{"", "3-1", "1-", "x"} {
		check.Equal(t, "the refusal of "+bad, new(lineSet).parse(bad) != nil, true)
	}
	end := stopOf([]*share{
		{lines: []uint{1, 5, 6, 19}, stored: 4},
		{lines: []uint{7, 9, 11}, doubtful: 2, err: io.EOF},
		{lines: []uint{3, 4, 8}, stored: 1, err: errInterrupted},
	})
	check.Equal(t, "the report", end.report(5, skipped).Error(),
		"line 4: interrupted; the lines 7,9 may or may not have been stored (sent 2 messages before it, and after it "+
			"only the lines 5-6,19); with the same input, -from-line 4 -skip-lines 5-6,19-22 tries this line again, "+
			"and -from-line 5 -skip-lines 5-6,19-22 leaves it out")
}

func TestEndlessLineIsRefusedAtTheSizeOfTheLargestFrame(t *testing.T) {
	whileProducing(t, testcluster.Options{Brokers: 1}, func(t *testing.T, p *producing) {
		zeros := check.Must(os.Open("/dev/zero"))
		defer zeros.Close()
		var stderr strings.Builder
		p.main(t.Context(), "produce T", zeros, io.Discard, &stderr)
		want := fmt.Sprintf("longer than %d bytes", remoting.LargestFrame)
		if !strings.Contains(stderr.String(), want) {
			t.Errorf("got %q, want %q", stderr.String(), want)
		}
	})
}
