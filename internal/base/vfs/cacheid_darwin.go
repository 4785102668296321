package vfs

func mountID(string) string { return "" }
