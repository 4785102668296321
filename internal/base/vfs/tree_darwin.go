package vfs

import "errors"

func syncFileSystem(int) error { return errors.ErrUnsupported }
