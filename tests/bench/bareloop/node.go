//go:build linux

package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
)

const (
	// chunkBytes limits one read from a client, and so the size of a request.
	chunkBytes = 1 << 20
	// lengthBytes is the size of the length before a frame, and before a chunk for a follower.
	lengthBytes = 4
)

// node stores chunks, each of which is the whole requests of one read. It finishes a chunk on all
// followers before it begins the next.
type node struct {
	mu        sync.Mutex
	log       *logFile
	followers []net.Conn
	confirmed [1]byte
}

// lead serves a client until it disconnects.
func (n *node) lead(client net.Conn) error {
	defer client.Close()
	chunk := make([]byte, lengthBytes+chunkBytes)
	requests, filled := chunk[lengthBytes:], 0
	var replies []byte
	for filled < len(requests) {
		count, err := client.Read(requests[filled:])
		if err != nil {
			return unlessEOF(err)
		}
		filled += count
		var whole int
		if replies, whole, err = appendReplies(replies[:0], requests[:filled]); err != nil {
			return err
		}
		if whole == 0 {
			continue
		}
		binary.BigEndian.PutUint32(chunk, uint32(whole))
		if err := n.store(chunk[:lengthBytes+whole]); err != nil {
			return err
		}
		if _, err := client.Write(replies); err != nil {
			return err
		}
		filled = copy(requests, requests[whole:filled])
	}
	return fmt.Errorf("a request has more than %d bytes", chunkBytes)
}

// follow stores the chunks of a leader until it disconnects, and confirms each with one byte.
func (n *node) follow(leader net.Conn) error {
	defer leader.Close()
	chunk := make([]byte, lengthBytes+chunkBytes)
	for {
		// The leader waits for the confirmation, so a read cannot reach into the next chunk.
		count, err := io.ReadAtLeast(leader, chunk, lengthBytes)
		if err != nil {
			return unlessEOF(err)
		}
		size := lengthBytes + int(binary.BigEndian.Uint32(chunk))
		if size < count || size > len(chunk) {
			return fmt.Errorf("a chunk of %d bytes began with %d", size, count)
		}
		if _, err := io.ReadFull(leader, chunk[count:size]); err != nil {
			return err
		}
		if err := n.store(chunk[:size]); err != nil {
			return err
		}
		if _, err := leader.Write(chunk[:1]); err != nil {
			return err
		}
	}
}

// store returns when a chunk is in the log of this node and of its followers, which write at the
// same time.
func (n *node) store(chunk []byte) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, follower := range n.followers {
		if _, err := follower.Write(chunk); err != nil {
			return fmt.Errorf("copy to a follower: %w", err)
		}
	}
	if err := n.log.append(chunk[lengthBytes:]); err != nil {
		return err
	}
	for _, follower := range n.followers {
		if _, err := io.ReadFull(follower, n.confirmed[:]); err != nil {
			return fmt.Errorf("wait for a follower: %w", err)
		}
	}
	return nil
}

func unlessEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
