package vfs

import "errors"

func syncFileSystem(int) error { return errors.ErrUnsupported }

func requireExt4OrXFS(int) error { return errors.ErrUnsupported }
