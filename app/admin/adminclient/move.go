package adminclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster/closing"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/code"
)

// MoveNamespace is the key-value namespace with the last Move of each topic, as JSON.
const MoveNamespace = "CASTOR_MOVED_TOPICS"

// ErrDamagedMove means that a value in MoveNamespace is no Move.
var ErrDamagedMove = errors.New("the record of the last move is damaged")

// MoveStage says how far a move has come. It is recorded before its first change is made.
type MoveStage int

// The stages, in their order.
const (
	MoveOpening   MoveStage = iota + 1 // The new queues become readable.
	MoveHolding                        // The sends of an ordered topic stop.
	MoveSwitching                      // The new queues may have taken sends.
	MoveDone
)

// Move is what `castor topic move` cannot read from the brokers when it is repeated or reversed.
type Move struct {
	From    []string  `json:"from"`              // The broker groups that took the sends before, sorted.
	To      []string  `json:"to"`                // Sorted.
	Back    []string  `json:"back"`              // The groups to name for going back.
	Arrived []string  `json:"arrived,omitempty"` // The groups that the running clients have reached.
	Drained bool      `json:"drained,omitempty"` // The hold for To has done its work.
	Stage   MoveStage `json:"stage"`
	Opened  []string  `json:"opened,omitempty"` // The groups that the move has made readable.
	Ordered bool      `json:"ordered,omitempty"`
	List    string    `json:"list,omitempty"` // The topic's fixed list of queues before the move.
	Run     string    `json:"run"`            // A command stops when this is no longer its own.
	Version int64     `json:"version"`        // It rises with each write.
	AtMs    int64     `json:"atMs"`           // When the stage began.

	Earlier []string       `json:"earlier,omitempty"` // It becomes Back again if the move is undone.
	Gaps    map[string]Gap `json:"gaps,omitempty"`    // By broker group. Later moves keep them.
}

// Gap says that a move has opened queues without knowing all consumer groups, because its sources had failed.
// The unknown ones have no offsets there, so they may skip messages until the move is repeated.
type Gap struct {
	Sources []string `json:"sources"`
	Known   []string `json:"known"`  // The consumer groups that have got offsets.
	Starts  []int64  `json:"starts"` // The offset of the first new message, by queue id.
}

// Unfinished reports whether the move has begun and not ended.
func (m Move) Unfinished() bool { return m.Stage != 0 && m.Stage != MoveDone }

// MoveCommand returns the command line that moves topics to some broker groups.
func MoveCommand(topics, to []string) string {
	return cmdline.Build("castor topic move %s -to %s", topics, strings.Join(to, ",")).String()
}

// Moves returns the last move of each topic. An interrupted write leaves the name servers with
// different versions, so all are asked. It returns what it has read together with the first error.
// A damaged record is an error only for the required topics.
func (c *Client) Moves(ctx context.Context, required ...string) (map[string]Move, error) {
	moves := map[string]Move{}
	tables, errs := c.kvTables(ctx, MoveNamespace)
	for i, table := range tables {
		for topic, text := range table {
			var m Move
			if err := json.Unmarshal([]byte(text), &m); err == nil && m.Version > moves[topic].Version {
				moves[topic] = m
			} else if err != nil && slices.Contains(required, topic) {
				errs[i] = fmt.Errorf("%w: %v removes it",
					ErrDamagedMove, cmdline.Build("mqadmin deleteKvConfig -s %s -k %s", MoveNamespace, topic))
			}
		}
	}
	return moves, cmp.Or(errs...)
}

// PutMove records a move on every name server.
func (c *Client) PutMove(ctx context.Context, topic string, m Move) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return c.PutKV(ctx, MoveNamespace, topic, string(text))
}

// forgetMove deletes the move of a topic that no cluster has any more. A user who may only
// delete topics leaves the record, which then costs a needless line in `castor topic show`.
func (c *Client) forgetMove(ctx context.Context, topic string, hasMoved bool) {
	table, _ := c.KVTable(ctx, closing.Namespace)
	notes := slices.DeleteFunc(closing.Parse(table), func(n closing.Marker) bool { return n.Topic != topic })
	if !hasMoved && len(notes) == 0 {
		return
	}
	for _, addr := range c.NameServers { // One that has just started knows no route.
		if _, err := c.At(addr).Route(ctx, topic); Code(err) != code.TopicNotExist {
			return
		}
	}
	for _, n := range notes {
		_ = c.DeleteKV(ctx, closing.Namespace, n.Key())
	}
	_ = c.DeleteKV(ctx, routeext.HoldNamespace, topic)
	_ = c.DeleteKV(ctx, MoveNamespace, topic)
}

// AbsentSides returns a function that names the broker groups from or to which some topics have moved, and which
// no name server lists. Apache's name servers forget a broker group that is down.
func (c *Client) AbsentSides(ctx context.Context) func(isWanted func(topic string) bool) []string {
	running, err := c.Masters(ctx)
	limited, cancel := context.WithTimeout(ctx, time.Second) // One name server is enough, and another may hang.
	defer cancel()
	moves, _ := c.Moves(limited)
	return func(isWanted func(string) bool) (names []string) {
		for topic, m := range moves {
			for _, name := range slices.Concat(m.Back, m.To) {
				if _, runs := running[name]; err == nil && !runs && isWanted(topic) {
					names = append(names, name)
				}
			}
		}
		slices.Sort(names)
		return slices.Compact(names)
	}
}
