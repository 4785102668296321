// Package waiting keeps the messages that wait at their offset in a consume queue from being
// deleted. Package expiry has the overview of when a message may be deleted.
//
// Such messages are those at a delay level, those in an outbox of a static topic, and those that a
// POP consumer has leased. Their services know them by queue and offset, which must not change: the
// offset is the order of a delay level, the number of a shipment and the handle of a lease. So each
// service only lists its waiting offsets, in kind.Service.Waiting, and reads them through this
// package.
//
// The listed messages pin the log. When retention waits for a segment, the master does two things:
//
//  1. It appends a copy of each listed message in that segment. The copy holds the whole record,
//     with its queue and offset, and changes nothing for the service. A copy can be copied again.
//  2. It appends a mark, which says that nothing below the end of the segment is needed any more.
//
// Only the mark lifts the pin. A crash between the two therefore loses nothing, and a message that
// cannot be copied needs no record of its own.
//
//	record.go   the records
//	table.go    the projection, which finds the newest copy of a message
//	service.go  the pin, and the reading of a message
//	unread.go   what differs for the messages of topics with keep.unread
//	deleted.go  what differs again once such a topic is deleted
//	lite.go     what differs for lite topics
//	delayed.go  what searches and an export read of delayed messages
//	move.go     the two steps
//	share.go    the part of the disk that the messages may take
//	owners.go   who has taken it
//
// docs/internals/format/waiting.md has the formats.
package waiting
