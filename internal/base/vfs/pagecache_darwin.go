package vfs

import (
	"errors"
	"sync"
)

func setReadAhead(int, bool) error { return errors.ErrUnsupported }

func willNeed(int, int64, int64) error { return errors.ErrUnsupported }

func startWriteback(int) error { return errors.ErrUnsupported }

func load(File, []byte, int64, sync.Locker) error { return errors.ErrUnsupported }

func mincore(_, _ []byte) error { return errors.ErrUnsupported }
