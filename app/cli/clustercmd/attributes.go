package clustercmd

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/code"
)

// attributes are those that a command line gives a topic or a consumer group.
type attributes struct {
	schema map[string]schema.Attribute
	given  map[string]string // An empty value removes an attribute.
}

// attributeFlag adds -attribute.
func attributeFlag(flags *flag.FlagSet, known map[string]schema.Attribute) *attributes {
	a := &attributes{schema: known, given: map[string]string{}}
	cli.MapFlag(flags, "attribute", "an attribute as `name=value`, or name= to remove it",
		func(text string) error {
			name, value, ok := strings.Cut(text, "=")
			if !ok {
				return errors.New("an attribute must have the form name=value")
			}
			return a.set(name, value)
		})
	return a
}

func (a *attributes) set(name, value string) error {
	rule, ok := a.schema[name]
	if !ok {
		names := sortedKeys(a.schema)
		return fmt.Errorf("there is no attribute %q%s", name,
			cmp.Or(nearest.Hint(name, names), "; there are "+strings.Join(names, ", ")))
	}
	if _, twice := a.given[name]; twice {
		return fmt.Errorf("the attribute %s is given twice", name)
	}
	a.given[name] = rule.Stored(value)
	if value == "" {
		return nil
	}
	err := rule.Check(a.given[name])
	if refusal, ok := errors.AsType[*code.Error](err); ok {
		return errors.New(refusal.Remark)
	}
	return err
}

// applyTo returns a copy of some attributes with the given changes.
func (a *attributes) applyTo(old map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, old)
	for name, value := range a.given {
		if value == "" {
			delete(all, name)
		} else {
			all[name] = value
		}
	}
	return all
}

// optional is the value of a flag that changes a setting only if it is given.
type optional[T any] struct {
	value T
	given bool
}

func (o *optional[T]) applyTo(setting *T) {
	if o.given {
		*setting = o.value
	}
}

// numberFlag adds a flag that takes a whole number from low to high.
func numberFlag(flags *flag.FlagSet, name string, low, high int64, usage string) *optional[int32] {
	o := &optional[int32]{}
	flags.Func(name, usage, func(text string) error {
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil || n < low || n > high {
			return fmt.Errorf("the value must be a whole number from %d to %d", low, high)
		}
		*o = optional[int32]{int32(n), true}
		return nil
	})
	return o
}

// switchFlag adds a flag that is given as -name or -name=false.
func switchFlag(flags *flag.FlagSet, name, usage string) *optional[bool] {
	o := &optional[bool]{}
	flags.BoolFunc(name, usage+"; -"+name+"=false does the opposite", func(text string) error {
		on, err := strconv.ParseBool(text)
		if err != nil {
			return errors.New("the value must be true or false")
		}
		*o = optional[bool]{on, true}
		return nil
	})
	return o
}
