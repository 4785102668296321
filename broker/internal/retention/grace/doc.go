// Package grace delays the deletions that follow from an operator's command, so that a slip can be taken back.
//
// A command that releases messages is recorded as a Change, with the former value and a deadline. Until then,
// the mildest of the former values and the present one decides what is removed. For all else, such as the
// room for sends, the command counts at once. A Change is never edited, and a command that is taken back needs
// no record. There are three kinds of value:
//
//   - A setting, whose harmful direction package conf knows. Each replica notices its changes, also those of
//     a file that was edited for a restart (settings.go).
//   - An attribute of a topic (attributes.go).
//   - The offsets from which a topic was kept before a reset or a deletion (offsets.go).
//
// # Invariants
//
//   - The Change of an attribute or of offsets precedes its command in the log. So whoever reads the present
//     value first, and the changes afterwards, misses neither.
//   - A Change stays beyond its deadline until its unread messages are gone, so that its alert lasts.
//
// The log has the changes. A replica's own file has those of the settings, because some belong to one
// process, and those of the attributes that were made during a fork or below format level 7.
package grace
