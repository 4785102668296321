package lint

import (
	"strings"
	"testing"
)

// A direct user of bbolt would lack the guard, the poisoning and the checks of opening.
func TestOnlyTablefileImportsBbolt(t *testing.T) {
	for _, p := range packages(t) {
		for _, imported := range p.Imports {
			if strings.HasPrefix(imported, "go.etcd.io/bbolt") && p.ImportPath != module+"internal/storage/tablefile" {
				t.Errorf("%s imports %s: use internal/storage/tablefile", p.ImportPath, imported)
			}
		}
	}
}
