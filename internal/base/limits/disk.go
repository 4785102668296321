package limits

// DiskResume returns the percentage of a full disk at which sends are accepted again. Above refused they are
// refused, and above forced the oldest segments are deleted.
func DiskResume(refused, forced int) int { return min(refused, max(forced, refused-5)) }
