package reconcile

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestRelate(t *testing.T) {
	const nowMs, minute, day = int64(1e12), 2 * time.Minute, 24 * time.Hour
	type names = []definition.News
	news := func(kind definition.Kind, name, writer string, age time.Duration, e definition.Entry) definition.News {
		if writer != "" {
			e.Stamp = definition.Stamp{Ms: nowMs - age.Milliseconds(), Writer: writer}
		}
		return definition.News{ID: definition.ID{Kind: kind, Name: name}, Entries: []definition.Entry{e}}
	}
	topic := func(name, group, since string, age time.Duration) definition.News {
		placement := definition.Entry{Part: group, Of: 1, Generation: 1, Value: since}
		return news(definition.Topic, name, group, age, placement)
	}
	user := func(group, password string) definition.News {
		n := news(definition.User, "u", group, 0, definition.Entry{Generation: 1})
		n.Password = password
		return n
	}
	id := news(definition.Member, "#1", "a", day, definition.Entry{Generation: 2})
	deleted := news(definition.Topic, "T", "b", day, definition.Entry{Generation: 2, Purged: 2})
	revived := news(definition.Group, "G", "", 0, definition.Entry{Generation: 3, Purged: 2})
	old := topic("T", "a", "5", day)
	for name, c := range map[string]struct {
		a, b         names
		want, mirror relation
	}{
		"two empty stores":   {nil, nil, thisJoins, thisJoins},
		"a new group":        {names{old}, nil, otherJoins, thisJoins},
		"only an id":         {names{id}, names{deleted}, thisJoins, otherJoins},
		"a common id":        {names{id, old}, names{id, deleted}, related, related},
		"a common write":     {names{old, user("a", "x")}, names{old, deleted}, related, related},
		"a stray":            {names{old}, names{deleted}, foreign, foreign},
		"a hidden deletion":  {names{old}, names{revived}, foreign, foreign},
		"the same new topic": {names{old}, names{topic("T", "b", "7", minute)}, otherJoins, thisJoins},
		"the same old topic": {names{old}, names{topic("T", "b", "7", day)}, foreign, foreign},
		"the first sends":    {names{topic("T", "a", "5", 0)}, names{topic("U", "b", "7", 0)}, thisJoins, thisJoins},
		"a new group's send": {names{topic("T", "a", "5", 0)}, names{deleted}, thisJoins, otherJoins},
		"a member's send":    {names{topic("T", "c", "5", 0)}, names{deleted}, foreign, foreign},
		"later sends": {
			names{topic("T", "a", "5", minute)}, names{topic("U", "b", "7", minute)}, foreign, foreign,
		},
		"the same user":    {names{user("a", "x")}, names{user("b", "x")}, thisJoins, thisJoins},
		"another password": {names{user("a", "x")}, names{user("b", "y")}, foreign, foreign},
		"just taken over":  {names{topic("T", "a", sinceUnknown, minute)}, names{deleted}, thisJoins, otherJoins},
		"long taken over":  {names{topic("T", "a", sinceUnknown, day)}, names{deleted}, foreign, foreign},
		"a member's topic": {names{topic("T", "c", sinceUnknown, minute)}, names{deleted}, foreign, foreign},
	} {
		a, b := newHistory("a", nowMs, c.a), newHistory("b", nowMs, c.b)
		check.Equal(t, name, relate(a, b), c.want)
		check.Equal(t, name+", from the other side", relate(b, a), c.mirror)
	}
}
