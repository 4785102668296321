package status

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster/closing"
)

// describeMoves names the topics whose sends are paused, and the moves that have not ended well. The
// brokers must have been surveyed.
func describeMoves(ctx context.Context, c *adminclient.Client, s *survey) (lines []Reason) {
	holds, err := c.Holds(ctx)
	if err != nil && len(c.NameServers) > 0 {
		lines = append(lines, reasonf("whether sends are held is unknown: %v", reasonOf(err)))
	}
	moves, _ := c.Moves(ctx) // The same name servers have just been asked.
	for _, topic := range slices.Sorted(maps.Keys(holds)) {
		command := adminclient.HoldCommand(holds[topic])
		failed, undo := s.wayBack(topic, moves[topic])
		// castor group records its pause as "add NAME" or "retire NAME". Without that broker group the
		// command cannot finish, and only -release resumes the sends.
		_, group, _ := strings.Cut(holds[topic], " ")
		if adminclient.IsGroupHold(holds[topic]) && !s.hasGroup(group) {
			failed = group
			undo = adminclient.GroupCommand(holds[topic]).With("-release").String()
		}
		line := reasonf("the sends of %q are held until `%v` ends or is run again, with its former flags",
			topic, command)
		if failed != "" {
			line = reasonf("the sends of %q are held until you run `%v`, or repair %s and go on", topic, undo, failed)
		}
		lines = append(lines, line)
	}
	for _, topic := range slices.Sorted(maps.Keys(moves)) {
		if moves[topic].Unfinished() && holds[topic] == "" {
			_, undo := s.wayBack(topic, moves[topic])
			lines = append(lines, reasonf("a move is running or was interrupted: `%v`",
				cmp.Or(undo, adminclient.MoveCommand([]string{topic}, moves[topic].To))))
		}
	}
	return append(lines, describeFailedMoves(ctx, c, s, moves)...)
}

// wayBack returns the failed targets that keep a move from going on, if it has any, and the command that undoes it.
func (s *survey) wayBack(topic string, m adminclient.Move) (failed, command string) {
	failed = strings.Join(slices.DeleteFunc(slices.Clone(m.To), s.takesSends), ",")
	back := slices.DeleteFunc(slices.Clone(m.Back), func(group string) bool { return !s.takesSends(group) })
	if !m.Unfinished() || failed == "" || len(back) == 0 {
		return "", ""
	}
	return failed, adminclient.MoveCommand([]string{topic}, back)
}

// describeFailedMoves names the moved topics that a failed broker group leaves without a writable queue, and the
// work that a move has left for its return.
func describeFailedMoves(
	ctx context.Context, c *adminclient.Client, s *survey, moves map[string]adminclient.Move,
) (lines []Reason) {
	markers, _ := c.KVTable(ctx, closing.Namespace)
	stuck := map[string][]string{} // The topics, by their broker groups.
	for _, topic := range slices.Sorted(maps.Keys(moves)) {
		for _, target := range slices.Sorted(maps.Keys(moves[topic].Gaps)) {
			// The command learns the missing consumer groups from a source, and gives them offsets on
			// the target. So it is advised only once both work.
			sourceHasReturned := slices.ContainsFunc(moves[topic].Gaps[target].Sources, s.takesSends)
			if sourceHasReturned && s.takesSends(target) {
				lines = append(lines, reasonf("consumer groups may skip messages of %q on %s until you run `%v`",
					topic, target, adminclient.MoveCommand([]string{topic}, moves[topic].To)))
			}
		}
		if moves[topic].Unfinished() || slices.ContainsFunc(moves[topic].To, s.takesSends) {
			continue
		}
		// The record may be that of a deleted topic, or of one that was reopened by hand.
		route, err := c.Route(ctx, topic)
		if err == nil && !slices.ContainsFunc(closing.Writers(route), s.takesSends) {
			groups := strings.Join(moves[topic].To, ",")
			stuck[groups] = append(stuck[groups], topic)
		}
	}
	for _, groups := range slices.Sorted(maps.Keys(stuck)) {
		lines = append(lines, reasonf("no queue takes the sends of %s; repair %s, or run `%v`",
			strings.Join(stuck[groups], ", "), groups, cmdline.Build("castor topic move -from %s", groups)))
	}
	// A marker stands for queues that a rescue could not close, because their broker group had failed.
	// A retired group will not return to close them.
	for _, n := range closing.Parse(markers) {
		if route, err := c.Route(ctx, n.Topic); err == nil && n.InForce(route) && s.retired[n.Group] == "" {
			lines = append(lines, reasonf("%s has not closed its queues of %q; once it has recovered, run `%v`",
				n.Group, n.Topic, adminclient.MoveCommand([]string{n.Topic}, n.To)))
		}
	}
	return lines
}

// takesSends reports whether a broker group has a master that is not known to be silent or to refuse sends.
func (s *survey) takesSends(group string) bool {
	for _, b := range s.brokers {
		if b.Name == group && b.registered && b.ID == 0 {
			answers := b.err == nil || isRefusal(b.err)
			return answers && b.SendRefusal == ""
		}
	}
	return slices.ContainsFunc(s.routes, func(t *routeTable) bool {
		return t.info != nil && t.info.BrokerAddrTable[group].BrokerAddrs[0] != ""
	})
}
