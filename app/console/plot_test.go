package console

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAPlotHasGapsAndMarks(t *testing.T) {
	var times []time.Time
	for i := range int64(5) {
		times = append(times, time.Unix(10*i, 0))
	}
	marks := []mark{{time.Unix(-1, 0), "earlier"}, {time.Unix(20, 0), "election"}}
	p := &page{Zone: loadZone("Asia/Shanghai")}
	got := p.newPlot("", times, []float64{1000, 1500, math.NaN(), 500, math.NaN()}, marks)
	check.Equal(t, "line", got.Line, "M0.0 500.0h0L250.0 250.0M750.0 750.0h0")
	check.Equal(t, "texts", fmt.Sprintln(got.Latest, got.Top, got.Marks), "Unknown 2k [{500 08:00:20 election}]\n")
}
