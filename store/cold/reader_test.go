package cold

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

// read reads a byte of a block, as a client does.
func (g *group) read(i int, block int64) error {
	_, err := g.Reader.AppendRange(nil, g.segment(i), g.segment(i).Base+block*blockSize, 1)
	return err
}

func (g *group) probe(i int) error { return g.Reader.Probe(g.t.Context(), g.segment(i)) }

// expectSurvey checks the findings, in which objects are named by their index.
func (g *group) expectSurvey(want string) {
	g.t.Helper()
	survey, words := g.Reader.Survey(g.catalog), []string{}
	for _, bad := range survey.Bad {
		words = append(words, fmt.Sprint(bad.Base/segmentBytes, ":", bad.Fault))
	}
	for _, s := range survey.Unchecked {
		words = append(words, fmt.Sprint(s.Base/segmentBytes, ":?"))
	}
	check.Equal(g.t, "survey", strings.Join(words, " "), want)
}

func TestAppendRange(t *testing.T) {
	scenario(t, "stays within the records", 2, func(t *testing.T, g *group) {
		for _, c := range []struct {
			at int64
			n  int
			ok bool
		}{{0, 0, true}, {-1, 1, false}, {0, -1, false}, {segmentBytes - 1, 1, true}, {segmentBytes - 1, 2, false}} {
			_, err := g.Reader.AppendRange(nil, g.segment(1), segmentBytes+c.at, c.n)
			check.Equal(t, fmt.Sprint(c), err == nil, c.ok)
		}
		check.Equal(t, "blocks loaded", g.Reader.Stats().LoadedBytes, g.segment(1).contentBytes()-2*blockSize)
	})
	scenario(t, "tells a bad object from an outage, and logs once a minute", 2, func(t *testing.T, g *group) {
		g.flip(g.segment(0), frameSize)
		got, err := g.Reader.AppendRange([]byte("kept"), g.segment(0), 0, segmentBytes)
		expectIs(t, err, ErrUnavailable)
		check.Equal(t, "result", fmt.Sprint(string(got), IgnoreBadObject(err)), "kept<nil>")
		g.Fail(objstoretest.Get, errBrokenLink)
		for _, pause := range []time.Duration{logInterval - 1, 1} {
			check.Equal(t, "log lines", g.logs.Len(), 1)
			time.Sleep(pause)
			expectIs(t, IgnoreBadObject(g.read(1, 0)), ErrUnavailable)
		}
		check.Equal(t, "log lines and failures", fmt.Sprint(g.logs.Len(), g.Reader.Stats().Failures), "2 3")
	})
	scenario(t, "fails without an object store", 1, func(t *testing.T, g *group) {
		g.Reader = check.Must(NewReader(Config{}, g.Catalog, zap.NewNop()))
		expectText(t, g.read(0, 0), "coldStorePath is not set")
		expectIs(t, g.probe(0), errNotConfigured)
		_, err := g.Reader.Summary(t.Context(), g.segment(0))
		expectIs(t, err, errNotConfigured)
		_, err = NewReader(Config{Open: func() (objstore.Store, error) { return nil, errBrokenLink }}, nil, nil)
		expectIs(t, err, errBrokenLink)
	})
}

func TestReadAhead(t *testing.T) {
	scenario(t, "needs a cache, and ends with the records", 2, func(t *testing.T, g *group) {
		const enough = 2 * maxPrefetches * frameSize
		for _, c := range []struct{ cacheBytes, spread, loads int64 }{
			{enough - 1, 0, 0}, {enough, blockSize, 0}, {enough, blockSize - 1, 2},
		} {
			open := func() (objstore.Store, error) { return g, nil }
			cfg := Config{Open: open, CacheBytes: c.cacheBytes, ReadTimeout: time.Second}
			before, r := g.Calls(objstoretest.Get), check.Must(NewReader(cfg, g.Catalog, zap.NewNop()))
			r.ReadAhead(g.segment(1), segmentBytes, segmentBytes+c.spread, 2)
			synctest.Wait()
			check.Equal(t, fmt.Sprint("loads with ", c), int64(g.Calls(objstoretest.Get)-before), c.loads)
			check.NoError(t, r.Close())
		}
	})
}

func TestSurvey(t *testing.T) {
	scenario(t, "has the faults that probes find", 3, func(t *testing.T, g *group) {
		g.expectSurvey("0:? 1:? 2:?")
		g.SetArchived(g.segment(0).Key, true)
		check.NoError(t, g.Put(t.Context(), g.segment(1).Key, strings.NewReader(strings.Repeat("x", 1<<20)),
			g.segment(1).ObjectBytes()-1))
		expectIs(t, g.probe(0), objstore.ErrArchived)
		expectIs(t, g.probe(1), objstore.ErrShort)
		check.NoError(t, g.probe(2))
		g.expectSurvey("0:archived 1:damaged")
		g.SetArchived(g.segment(0).Key, false)
		check.NoError(t, g.probe(0))
		g.lose(2)
		g.expectSurvey("1:damaged 2:missing")
		g.Reader.Survey(&Catalog{Segments: g.catalog.Segments[:2]})
		g.expectSurvey("1:damaged 2:missing")
		g.Reader.Survey(&Catalog{Segments: g.catalog.Segments[1:2]})
		g.expectSurvey("1:damaged 0:? 2:?")
	})
	scenario(t, "keeps damage until its block has been read", 1, func(t *testing.T, g *group) {
		s := g.segment(0)
		g.flip(s, frameSize+1)
		for _, c := range []struct {
			offset, n, next int64
			err             error
		}{{0, frameSize + 1, 2, ErrCorrupt}, {0, frameSize, 1, nil}, {2 * frameSize, 9 * frameSize, 3, nil}} {
			next, err := g.Reader.VerifyPart(t.Context(), s, c.offset, c.n)
			expectIs(t, err, c.err)
			check.Equal(t, "next offset", next, c.next*frameSize)
			g.expectSurvey("0:damaged")
		}
		expectIs(t, g.probe(0), ErrCorrupt)
		g.flip(s, frameSize+1)
		check.NoError(t, g.probe(0))
		g.expectSurvey("")
	})
	scenario(t, "diagnoses the block at which a client has failed", 2, func(t *testing.T, g *group) {
		check.NoError(t, errors.Join(g.probe(0), g.probe(1)))
		bad := g.segment(0).Key
		g.refuse = func(key string, offset int64) error {
			return map[bool]error{true: errBrokenLink}[key == bad && offset == frameSize]
		}
		expectIs(t, IgnoreBadObject(g.read(0, 1)), ErrUnavailable)
		g.expectSurvey("0:?")
		expectIs(t, g.probe(0), errBrokenLink)
		g.expectSurvey("0:unreadable")
		time.Sleep(trialInterval)
		expectIs(t, g.read(0, 1), ErrBadObject)
		check.NoError(t, g.read(0, 0))
		g.expectSurvey("0:unreadable")
		g.refuse = nil
		check.NoError(t, g.probe(0))
		g.expectSurvey("")
	})
}

func TestOnlyAnObjectThatFailsAloneIsUnreadable(t *testing.T) {
	// The reads are the failed one, the search for a sound object, and then three rounds.
	const reads = "xo" + "ox" + "ooxx" + "oooxxx" + "o"
	for exception := 1; exception <= len(reads); exception++ {
		scenario(t, fmt.Sprint("with the opposite outcome of read ", exception), 2, func(t *testing.T, g *group) {
			bad, made := g.segment(0).Key, ""
			g.refuse = func(key string, _ int64) error {
				fails := (key == bad) != (len(made) == exception)
				made += map[bool]string{true: "x", false: "o"}[key == bad]
				return map[bool]error{true: errBrokenLink}[fails]
			}
			check.Equal(t, "unreadable", FaultOf(g.probe(0)) == Unreadable, exception == len(reads))
			check.Equal(t, "reads", made, reads[:min(exception+1, len(reads))])
		})
	}
}

func TestBreakerForgetsAFailure(t *testing.T) {
	start := time.Now()
	for pause, admitted := range map[time.Duration]int{
		trialInterval - 1: 0, trialInterval: 1, trialInterval + failureMemory: 1, trialInterval + failureMemory + 1: 2,
	} {
		var b breaker
		b.record(start, "a", errBrokenLink)
		for i := range 2 {
			check.Equal(t, fmt.Sprint("read ", i, " after ", pause), b.admit(start.Add(pause), "a", time.Second) == nil,
				i < admitted)
		}
	}
}
