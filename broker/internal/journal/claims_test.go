package journal

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestClaimWaitsOnlyForEarlierOnesOnItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Claims[string]
		var mu sync.Mutex
		held := map[string]func(){}
		for _, keys := range []string{"aa", "b", "ab", "c", "*", "d"} {
			go func() {
				var release func()
				if keys == "*" {
					release = c.TakeAll()
				} else {
					release = c.Take(strings.Split(keys, "")...)
				}
				mu.Lock()
				defer mu.Unlock()
				held[keys] = release
			}()
			synctest.Wait()
		}
		for _, want := range [][]string{{"aa", "b", "c"}, {"b", "c"}, {"ab", "c"}, {"c"}, {"*"}, {"d"}} {
			mu.Lock()
			var got []string
			for keys := range held {
				got = append(got, keys)
			}
			slices.Sort(got)
			check.Equal(t, "holders", strings.Join(got, " "), strings.Join(want, " "))
			held[want[0]]()
			delete(held, want[0])
			mu.Unlock()
			synctest.Wait()
		}
		check.Equal(t, "a claim is left", len(c.last) > 0 || c.all != nil, false)
	})
}
