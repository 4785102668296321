//go:build linux

package main

import (
	"fmt"
	"hash/crc32"
	"os"

	"golang.org/x/sys/unix"
)

// allocationBytes is how much disk space is reserved at a time, like a segment of a broker.
const allocationBytes = 256 << 20

// logFile is a file that grows at its end.
type logFile struct {
	file           *os.File
	fd             int
	end, allocated int64
	checksum       uint32
}

func createLog(path string) (*logFile, error) {
	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	return &logFile{file: file, fd: int(file.Fd())}, nil
}

// append adds data to the checksum and to the file, and syncs that. It is not safe for concurrent use.
func (l *logFile) append(data []byte) error {
	l.checksum = crc32.Update(l.checksum, crc32.IEEETable, data)
	if l.end+int64(len(data)) > l.allocated {
		if err := unix.Fallocate(l.fd, 0, l.allocated, allocationBytes); err != nil {
			return fmt.Errorf("allocate %s: %w", l.file.Name(), err)
		}
		l.allocated += allocationBytes
	}
	n, err := l.file.WriteAt(data, l.end)
	l.end += int64(n)
	if err != nil {
		return err
	}
	return unix.Fdatasync(l.fd)
}
