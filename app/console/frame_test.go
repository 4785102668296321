package console

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// requestFor returns a request that cannot reach a cluster.
func requestFor(target string, cookies ...*http.Cookie) *request {
	r := &request{w: httptest.NewRecorder(), http: httptest.NewRequest(http.MethodGet, target, nil)}
	for _, c := range cookies {
		r.http.AddCookie(c)
	}
	_ = r.http.ParseForm()
	r.chooseZone()
	return r
}

func TestAURLMeansTheSameInstantInEveryZone(t *testing.T) {
	const instant = 1751328000_000 // 2025-07-01 00:00 UTC.
	for zone, shown := range map[string]string{
		"America/New_York": "2025-06-30T20:00:00", "Asia/Kolkata": "2025-07-01T05:30:00",
		"Local": "2025-07-01T00:00:00", "../../etc/passwd": "2025-07-01T00:00:00",
	} {
		cookie := &http.Cookie{Name: browserZoneCookie, Value: zone}
		for _, query := range []string{
			"t=2025-07-01T00:00", "t=2025-07-01T08:00&tz=Asia/Shanghai", "t=2025-07-01T02:00:00%2B02:00&tz=Asia/Tokyo",
		} {
			r := requestFor("/?"+query, cookie)
			check.Equal(t, query, r.timeMs("t", 0), instant)
			check.Equal(t, "field in "+zone, r.timeField("", "t").Value, shown)
			check.Equal(t, "cell in "+zone, r.finishCell(timeCell(instant)).Text, strings.Replace(shown, "T", " ", 1))
		}
		check.Equal(t, "chosen zone", requestFor("/?zone=utc", cookie).Zone, time.UTC)
	}
	for query, want := range map[string]string{
		"t=2025-03-09T02:30&tz=America/New_York": "that occurs once in America/New_York",
		"t=2025-11-02T01:30&tz=America/New_York": "that occurs once in America/New_York",
		"t=2025-10-26T02:30&tz=Europe/Berlin":    "that occurs once in Europe/Berlin",
		"t=2025-03-09T02:30&tz=Mars":             "no time zone Mars",
	} {
		r := requestFor("/?" + query)
		if r.timeMs("t", 0); !strings.Contains(fmt.Sprint(r.invalid), want) {
			t.Errorf("%s: %v", query, r.invalid)
		}
	}
}

func TestTheRepeatedHourShowsItsOffset(t *testing.T) {
	for zone, want := range map[string][]string{
		"Europe/Berlin": {"2025-10-26 01:59:59", "2025-10-26 02:00:00+02:00", "2025-10-26 02:00:00+01:00",
			"2025-10-26 03:00:00"},
		"Australia/Lord_Howe": {"2025-04-06 01:45:00+11:00", "2025-04-06 01:45:00+10:30"},
	} {
		r := requestFor("/", &http.Cookie{Name: browserZoneCookie, Value: zone})
		for _, text := range want {
			at, ok := parseTime(strings.Replace(text, " ", "T", 1), r.Zone)
			check.Equal(t, "validity of "+text, ok, true)
			check.Equal(t, "time in "+zone, r.formatTime(at.UnixMilli()), text)
		}
	}
}

func TestStacksBeginWithTheConsumingThreads(t *testing.T) {
	const dump = "Timer 1       TID: 5 STATE: WAITING\nTimer 1       a.B.c(B.java:1)\n\n" +
		"ConsumeMessageThread_long_1TID: 9 STATE: BLOCKED\nConsumeMessageThread_long_1d.E.f(E.java:2)\n\n"
	check.Equal(t, "Java's", tidyStacks(dump, "long"), "ConsumeMessageThread_long_1 · TID: 9 STATE: BLOCKED\n"+
		"  d.E.f(E.java:2)\n\nTimer 1 · TID: 5 STATE: WAITING\n  a.B.c(B.java:1)")
	const other = "goroutine 1:\nmain.main()\n\ngoroutine 2:"
	check.Equal(t, "another", tidyStacks(other, "long"), other)
}

func TestSuggestionsAreFewAndTheBestFirst(t *testing.T) {
	names := []string{"%RETRY%orders", "Orders", "back-orders", "invoices"}
	check.Equal(t, "order", fmt.Sprint(suggest(names, "oRd")), "[Orders back-orders %RETRY%orders]")
	for i := range 10_000 {
		names = append(names, fmt.Sprint("bulk", i))
	}
	check.Equal(t, "of all", len(suggest(names, "")), maxSuggestions)
	check.Equal(t, "the last", fmt.Sprint(suggest(names, "9999")), "[bulk9999]")
}

func TestNamesAreKeptForAWhileAndThroughFailures(t *testing.T) {
	var cache nameCache
	get := func(after time.Duration, name string, err error) string {
		names, _ := cache.get(time.Unix(0, 0).Add(after), func() ([]string, error) { return []string{name}, err })
		return names[0]
	}
	check.Equal(t, "first", get(0, "a", nil), "a")
	check.Equal(t, "soon after", get(time.Second, "b", nil), "a")
	check.Equal(t, "failure", get(namesKeptFor, "b", errors.New("down")), "a")
	check.Equal(t, "later", get(2*namesKeptFor, "b", nil), "b")
}
