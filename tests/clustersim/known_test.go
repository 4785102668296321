package clustersim

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// knownFault is a kind of fault under which Castor breaks a promise today. Runs leave these out, unless
// KNOWN lists them or is "all". A change that mends one deletes it here, with the code that leaves it
// out and with its exemption.
type knownFault string

var knownFaults []knownFault

// askedFaults returns the known faults that KNOWN asks for.
func askedFaults(t *testing.T) (asked []knownFault) {
	for name := range strings.FieldsSeq(strings.ReplaceAll(os.Getenv("KNOWN"), ",", " ")) {
		if name == "all" {
			return knownFaults
		}
		if !slices.Contains(knownFaults, knownFault(name)) {
			t.Fatalf("KNOWN: %q is none of %v", name, knownFaults)
		}
		asked = append(asked, knownFault(name))
	}
	return asked
}

func (t topology) tries(f knownFault) bool { return slices.Contains(t.known, f) }
