package hostcmd

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
)

var checksumLine = regexp.MustCompile(`# Checksum of the settings: (\w+)`)

// checksum covers only keys and values, so that comments and line ends do not count as an edit.
func checksum(text []byte) string {
	values, _ := valuesOf(text) // A damaged file has none.
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", values))
	return fmt.Sprintf("%x", sum[:8])
}

// withChecksum appends the comment by which a later run recognizes an edit of a host's file.
func withChecksum(text []byte) []byte {
	return fmt.Appendf(text, "# Checksum of the settings: %s\n", checksum(text))
}

// checkUnedited fails if replacing the file of a host would lose a person's change. Release 0.4.0 wrote no checksum.
// In its files, only a setting that would disappear counts as such a change.
func (c *clusterFiles) checkUnedited(name string, old, next []byte) error {
	path := filepath.Join(c.options.dir, name, settingsFile)
	before, err := valuesOf(old)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	after, _ := valuesOf(next) // It has been parsed.
	written := checksumLine.FindSubmatch(old)
	if written != nil && string(written[1]) == checksum(old) {
		return nil
	}
	all := maps.Clone(after)
	maps.Copy(all, before)
	changing := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(key string) bool {
		value, kept := after[key]
		losesNoEdit := written == nil || value == before[key]
		return kept && losesNoEdit
	})
	if len(changing) == 0 {
		return nil
	}
	return fmt.Errorf("%s was edited, and this run would overwrite %.80q in it; make an edit for all hosts in %s, or "+
		"move the file away and repeat its edits afterwards",
		path, changing, filepath.Join(c.options.dir, settingsFile))
}
