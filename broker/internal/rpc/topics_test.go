package rpc

import (
	"math"
	"testing"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
)

func TestPage(t *testing.T) {
	version := body.DataVersion{Counter: 7}
	text := string(fastjson.Marshal(&version))
	some := header.Some[int32]
	for _, c := range []struct {
		seq, rows header.Opt[int32]
		version   string
		from, to  int
	}{
		{from: 0, to: 5000},
		{seq: some(0), version: text, from: 0, to: maxPageRows},
		{seq: some(4000), rows: some(10_000), version: text, from: 4000, to: 5000},
		{seq: some(4000), rows: some(10), version: text, from: 4000, to: 4010},
		{seq: some(4000), rows: some(10), version: "{}", from: 0, to: 10},
		{seq: some(math.MaxInt32), rows: some(10), version: text, from: 5000, to: 5000},
		{seq: some(-1), rows: some(-1), version: text, from: 0, to: maxPageRows},
	} {
		if from, to := page(5000, c.seq, c.rows, c.version, version); from != c.from || to != c.to {
			t.Errorf("%+v: %d to %d", c, from, to)
		}
	}
}
