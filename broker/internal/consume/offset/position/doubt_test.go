package position

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

var deletedAt3To5 = Doubt{Low: 3, High: 5}

func TestTheDoubtOfADeletion(t *testing.T) {
	resetting, _ := reset(2, 6)
	empty := at(0)
	empty.Queue.End = 0
	table{
		"from the offset":         {at(2).served(2, 4).Delete(), "doubt 2 10"},
		"from the last pull":      {at(6).served(2, 4).Delete(), "doubt 4 10"},
		"without an offset":       {at(None).served(2, 4).Delete(), "doubt 4 10"},
		"an offset beyond":        {at(12).Delete(), "doubt 10 10"},
		"no reader":               {at(None).Delete(), ""},
		"no message":              {empty.Delete(), ""},
		"during a reset":          {resetting.Delete(), "doubt any"},
		"after a loss":            {at(2).doubting(DoubtAfter(4)).Delete(), "doubt any"},
		"after a deletion":        {at(7).doubting(deletedAt3To5).Delete(), "doubt 3 10"},
		"after a longer topic":    {at(2).doubting(Doubt{Low: 3, High: 20}).Delete(), "doubt 2 20"},
		"after an unknown range":  {at(7).doubting(AnyOffset).Delete(), "doubt any"},
		"unread since a deletion": {at(None).doubting(deletedAt3To5).Delete(), "doubt 3 5"},
	}.check(t)
}

func TestANewMaster(t *testing.T) {
	for name, c := range map[string]struct {
		doubt         Doubt
		followsLoss   bool
		want, reading string
	}{
		"after a failover":       {Doubt{}, false, "", "0 12 12"},
		"after a loss":           {Doubt{}, true, "doubt from 11", "0 10 10"},
		"after an earlier loss":  {DoubtAfter(4), false, "", "0 4 4"},
		"after a second loss":    {DoubtAfter(4), true, "", "0 4 4"},
		"after a deletion":       {deletedAt3To5, false, "", "0 12 12"},
		"a deletion with a loss": {deletedAt3To5, true, "doubt any", "0 10 10"},
	} {
		m := at(2).served(2, 12).doubting(c.doubt)
		m.Enter()
		check.Equal(t, name, describe(m.Lead(c.followsLoss)), c.want)
		check.Equal(t, name+": the reading", rangeOf(m.Reading), c.reading)
		check.Equal(t, name+": no memory", m.Memory.IsZero(), true)
	}
}

func TestPullsInDoubt(t *testing.T) {
	pull := func(m *Machine, offset int64) Effects {
		return m.Pull(Pull{From: found, Offset: offset, Commit: None}, LastReset{})
	}
	deleted := func() *Machine { return at(None).doubting(deletedAt3To5) }
	lost := func(offset int64) *Machine { return at(offset).doubting(DoubtAfter(4)) }
	entered := deleted()
	entered.Enter()
	table{
		"below the range":        {pull(deleted(), 2), "end doubt"},
		"at its start":           {pull(deleted(), 3), "redirect 0, offset 0"},
		"at its end":             {pull(deleted().served(0, 9).expiredBelow(1), 5), "redirect 1, offset 1"},
		"above it":               {pull(deleted(), 6), "end doubt"},
		"at the queue's start":   {pull(deleted().expiredBelow(4), 4), "end doubt"},
		"in the present queue":   {pull(entered, 4), ""},
		"a surviving message":    {pull(lost(2), 4), "end doubt"},
		"a lost one":             {pull(lost(2), 5), "redirect 2, offset 2"},
		"with a lost offset":     {pull(lost(7), 7), "redirect 4, offset 4"},
		"with an expired offset": {pull(lost(2).expiredBelow(3), 7), "redirect 3, offset 3"},
		"a new one":              {pull(lost(2).served(2, 7), 7), "end doubt"},
		"while a site is away":   {lost(2).Pull(Pull{Offset: 4, AwaitsLostHosts: true}, LastReset{}), ""},
		"that is not for topics": {deleted().Pull(Pull{AwaitsLostHosts: true}, LastReset{}), "end doubt"},
		"a start without doubt":  {at(None).Enter(), ""},
	}.check(t)
	entered.Memory.DoubtHasEnded()
	check.Equal(t, "no memory after the end", entered.Memory.IsZero(), true)
}

func TestCommitsInDoubt(t *testing.T) {
	deleted := func(c Commit) Effects { return at(None).doubting(deletedAt3To5).Commit(c, LastReset{}) }
	lost := func(c Commit) Effects { return at(2).doubting(DoubtAfter(4)).served(2, 6).Commit(c, LastReset{}) }
	by := func(from Sender, offset int64) Commit { return Commit{From: from, Offset: offset} }
	byTool := func(offset int64) Commit { return Commit{From: tool, Offset: offset, IsOfTool: true} }
	started := at(1).doubting(deletedAt3To5)
	entered := at(1).doubting(deletedAt3To5)
	entered.Enter()
	table{
		"of the deleted topic":    {deleted(by(found, 3)), "ignore, offset 0"},
		"without a heartbeat":     {deleted(by(Sender{MayBeMember: true}, 5)), "ignore, offset 0"},
		"a present offset":        {started.Commit(by(found, 4), LastReset{}), "ignore, offset 1"},
		"outside the range":       {deleted(by(found, 6)), ""},
		"in the present queue":    {entered.Commit(by(found, 4), LastReset{}), ""},
		"with a pull from there":  {deleted(Commit{From: found, Offset: 4, PullsThere: true}), ""},
		"of a tool":               {deleted(byTool(4)), "end doubt"},
		"perhaps of a tool":       {deleted(by(tool, 4)), ""},
		"of surviving messages":   {lost(by(found, 4)), ""},
		"of new messages":         {lost(by(found, 6)), ""},
		"of lost messages":        {lost(by(found, 7)), "ignore, offset 4"},
		"a tool after a loss":     {lost(byTool(10)), "doubt from 11"},
		"a tool beyond the queue": {lost(byTool(11)), ""},

		"stored below it":  {at(2).doubting(DoubtAfter(4)).served(2, 6).Store(4, false), "offset 4"},
		"stored, served":   {at(2).doubting(DoubtAfter(4)).served(2, 5).Store(5, false), "offset 5, doubt from 6"},
		"stored, unserved": {at(2).doubting(DoubtAfter(4)).served(2, 6).Store(7, false), "offset 7"},
		"stored, deleted":  {at(2).doubting(deletedAt3To5).served(2, 6).Store(4, false), "offset 4"},
	}.check(t)
}

func TestAConsumerThatWasSentBackStillCommitsOldOffsets(t *testing.T) {
	m := at(0).doubting(deletedAt3To5)
	m.Pull(Pull{From: found, Offset: 5, Commit: None}, LastReset{})
	m.served(0, 2).doubting(Doubt{})
	commit := func(from Sender, offset int64) Effects {
		return m.Commit(Commit{From: from, Offset: offset}, LastReset{})
	}
	table{
		"an old offset":     {commit(found, 5), "ignore"},
		"a served one":      {commit(found, 2), ""},
		"beyond its buffer": {commit(found, 6), ""},
		"another member's":  {commit(later, 5), ""},
	}.check(t)
	m.Store(5, false)
	check.Equal(t, "remembered at the old offset", m.Memory.HasSentBack(), true)
	m.Store(6, false)
	check.Equal(t, "forgotten beyond it", m.Memory.IsZero(), true)
}
