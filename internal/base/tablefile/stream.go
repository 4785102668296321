package tablefile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// WriteFrames writes each frame after its length, an unsigned varint. Snapshots carry rows in frames.
func WriteFrames(w io.Writer, frames ...[]byte) error {
	for _, frame := range frames {
		_, err := w.Write(binary.AppendUvarint(nil, uint64(len(frame))))
		if err == nil {
			_, err = w.Write(frame)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ReadFrame returns the next frame, which must exist and have at most limit bytes. Its memory grows
// with the bytes that arrive, whatever length is stated.
func ReadFrame(r *bufio.Reader, limit uint64) ([]byte, error) {
	size, err := binary.ReadUvarint(r)
	if err == nil && size > limit {
		return nil, fmt.Errorf("cannot install the copy of a broker's store: a snapshot frame states %d bytes, and "+
			"the limit is %d", size, limit)
	}
	frame := []byte{}
	for err == nil && len(frame) < int(size) {
		n := len(frame)
		frame = append(frame, make([]byte, min(int(size)-n, n+64<<10))...)
		_, err = io.ReadFull(r, frame[n:])
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return frame, err
}
