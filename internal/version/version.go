// Package version holds the version of this build, which servers report to the tools.
package version

import (
	"fmt"
	"runtime"

	"github.com/castor-mq/castor/internal/format"
)

// Castor is the version that `castor version` prints. The main package sets it before anything
// runs. It stays "embedded" in other programs that import the servers.
var Castor = "embedded"

// Key names the version in a broker's runtime table and in the fields of a response.
const Key = "castorVersion"

// Line describes this binary.
func Line() string {
	return fmt.Sprintf("castor %s (format level %d, %s, %s/%s)",
		Castor, format.Current, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
