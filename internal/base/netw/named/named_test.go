package named

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAddrs(t *testing.T) {
	got := check.Must(Addrs(" Outside = mq.example.com:1 ;vpn=[2001:db8::1]:65535;"))
	check.Equal(t, "addresses", fmt.Sprint(got), "[{outside mq.example.com:1} {vpn [2001:db8::1]:65535}]")
	got = check.Must(Listeners("a=9877;b=0.0.0.0:9879;c=0"))
	check.Equal(t, "listeners", fmt.Sprint(got), "[{a :9877} {b 0.0.0.0:9879} {c :0}]")
}

// FuzzAddrs checks that what is accepted can be put into a route, and reads the same again.
func FuzzAddrs(f *testing.F) {
	for _, seed := range []string{"a=h:1", "A = [::1]:2; b=1.2.3.4:3;", "a=1", "a=[::1%\n]:1"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, parse := range []func(string) ([]Addr, error){Addrs, Listeners} {
			list, _ := parse(text)
			var again string
			for _, a := range list {
				_, _, err := net.SplitHostPort(a.Addr)
				odd := strings.ContainsFunc(a.Name+a.Addr, func(c rune) bool { return c <= ' ' || c > '~' })
				if err != nil || odd || len(a.Addr) > 255 {
					t.Fatalf("%q gives %q", text, a)
				}
				again += a.Name + "=" + a.Addr + ";"
			}
			if second, err := parse(again); err != nil || !slices.Equal(list, second) {
				t.Fatalf("%q gives %v, and then %v, %v", text, list, second, err)
			}
		}
	})
}
