package vfs

import (
	"errors"
	"sync"
)

func setReadAhead(int, bool) error { return errors.ErrUnsupported }

func willNeed(int, int64, int64) error { return errors.ErrUnsupported }

func startWriteback(int) error { return errors.ErrUnsupported }

func mapLoaded(int, int64, int) ([]byte, error) { return nil, errors.ErrUnsupported }

func fetchHuge(int, int64, int, sync.Locker) (bool, error) { return false, errors.ErrUnsupported }

func mincore(_, _ []byte) error { return errors.ErrUnsupported }
