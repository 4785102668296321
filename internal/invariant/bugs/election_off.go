//go:build !bugs

package bugs

// The faults of the election rule, all absent; see election_on.go.
const (
	ReportUnsealed   = false
	FewReports       = false
	TrustRestarted   = false
	NoMajority       = false
	ElectShorter     = false
	ConfirmInherited = false
	ShrinkUnproven   = false
	WeakenAlone      = false
	FoundAlone       = false
	TrustEmptyStore  = false
)
