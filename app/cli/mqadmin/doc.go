// Package mqadmin implements mqadmin with the commands, options and output of Apache RocketMQ's tool.
// It parses command lines and formats results; package adminclient makes every request.
//
// A command is a row in the table at the top of its file. The parser, the help texts and the list
// in docs/reference/mqadmin.md are derived from these rows, and a test compares them with the options of
// Apache's tool in testdata/commands.json. A given option that a command never reads is reported on
// standard error, so a command reads an option only where it has an effect.
//
// Each command also has a row in reach.go, which says whether it only reads. One that does takes --json;
// see json.go.
//
// Start reading at main.go.
package mqadmin
