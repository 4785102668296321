package host

import (
	"bufio"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func merged(t *testing.T, small, large string) string {
	var e exposition
	var text strings.Builder
	e.add(upFamily, Proxy, 1)
	check.NoError(t, e.read(Namesrv, strings.NewReader(small)))
	check.NoError(t, e.read(Proxy, strings.NewReader(small)))
	out := bufio.NewWriter(&text)
	check.NoError(t, e.writeWith(out, Broker, strings.NewReader(large)))
	check.NoError(t, out.Flush())
	return text.String()
}

func TestFamiliesOfSeveralPartsAreJoined(t *testing.T) {
	const shared, own = "# HELP a An a.\n# TYPE a gauge\na 1\n", "# TYPE h histogram\nh_bucket{le=\"1\",x=\"} {\"} 2\n"
	want := `# HELP a An a.
# TYPE a gauge
a{part="broker"} 1
a{part="namesrv"} 1
a{part="proxy"} 1
# TYPE b counter
b{part="broker",topic="t"} 3
# HELP rocketmq_go_part_up ` + upFamily.Help + `
# TYPE rocketmq_go_part_up gauge
rocketmq_go_part_up{part="proxy"} 1
# TYPE h histogram
h_bucket{part="namesrv",le="1",x="} {"} 2
h_bucket{part="proxy",le="1",x="} {"} 2
`
	if diff := cmp.Diff(want, merged(t, own+shared, shared+"# TYPE b counter\nb{topic=\"t\"} 3\n")); diff != "" {
		t.Error(diff)
	}
}

func FuzzMerge(f *testing.F) {
	f.Add("# TYPE a gauge\na{x=\"y\"} 1\n")
	f.Fuzz(func(t *testing.T, text string) {
		for line := range strings.Lines(merged(t, text, text)) {
			if line[0] != '#' && !strings.Contains(line, `{part="`) {
				t.Errorf("%q lacks the label", line)
			}
		}
	})
}
