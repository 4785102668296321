package cli

import (
	"slices"
	"strings"
)

// People who know rpk or nats type the words of those tools. No such word runs a command, because it may mean
// something else there. The error names ours instead.

// synonyms gives our subcommand for a word, below any command that has that subcommand.
var synonyms = map[string]string{
	"ls": "list", "report": "list",
	"describe": "show", "info": "show",
	"add": "create", "new": "create",
	"edit": "update", "alter": "update", "alter-config": "update",
	"rm": "delete", "del": "delete", "remove": "delete",
	"seek": "reset",
}

// habits gives our command line for the other words, both without the program's name.
var habits = map[string]string{
	"stream": "topic", "cluster": "status", "acl": "user", "security": "user",
	"pub": "produce", "publish": "produce", "sub": "consume", "subscribe": "consume",

	"topic produce": "produce", "topic consume": "consume", "topic add-partitions": "topic update -queues",

	"group list": "consumer list", "group ls": "consumer list", "group describe": "consumer show",
	"group info": "consumer show", "group rm": "consumer delete",
	"group delete": "consumer delete", "group seek": "consumer reset", "group offset-delete": "consumer unsubscribe",

	"config ls": "config get", "config list": "config get", "config describe": "config get",

	"consumer pause": "consumer update -enabled=false", "consumer resume": "consumer update -enabled=true",
	"consumer next": "consume -group",
}

// habit returns the command line that an unknown word stands for, or "".
func (in Invocation) habit(word string) string {
	if line, isKnown := habits[strings.Join(slices.Concat(in.Path[1:], []string{word}), " ")]; isKnown {
		return in.Path[0] + " " + line
	}
	if own := synonyms[word]; slices.Contains(in.subNames(), own) {
		return strings.Join(in.Path, " ") + " " + own
	}
	return ""
}
