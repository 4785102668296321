package static

import (
	"context"
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAPanicInATaskFailsItAndPassesItsTurnOn(t *testing.T) {
	defer panics.Expect()()
	_, s := startService(t)
	outcomes := make(chan error)
	for _, run := range []func(context.Context) (*Answer, error){
		func(context.Context) (*Answer, error) { panic("in a task") },
		func(context.Context) (*Answer, error) { return &Answer{}, nil },
	} {
		task := &Task{turn: new(Origin).turn("T", 0, false), run: run}
		check.NoError(t, s.Start(task, limits.Owner{}, func(_ *Answer, err error) { outcomes <- err }))
	}
	failures := map[string]bool{fmt.Sprint(<-outcomes): true, fmt.Sprint(<-outcomes): true}
	check.Equal(t, "outcomes", fmt.Sprint(failures), "map[<nil>:true internal error: in a task:true]")
}
