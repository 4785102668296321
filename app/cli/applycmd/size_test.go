package applycmd

import (
	"reflect"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTheFieldsOfATypeAreListedOnce(t *testing.T) {
	allocations := testing.AllocsPerRun(10, func() { fieldsOf(reflect.TypeFor[consumerGroup]()) })
	check.Equal(t, "allocations", allocations, 0)
}

func TestAnUnchangedSettingIsNotTakenApart(t *testing.T) {
	key := groupKey("g")
	value := any(defaultGroup(key.Name))
	settings := &adminclient.Settings{Values: map[adminclient.Key]any{key: value}}
	g := &brokerGroup{Group: planner.Group{Settings: settings}}
	var p plan
	forPlan := testing.AllocsPerRun(10, func() { check.Equal(t, "a change", p.want(g, key, value, nil), false) })
	forFields := testing.AllocsPerRun(10, func() { adminclient.Fields(value) })
	if forPlan >= forFields {
		t.Errorf("the plan takes %v allocations, and the fields of one value %v", forPlan, forFields)
	}
}
