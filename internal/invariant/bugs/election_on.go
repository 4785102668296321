//go:build bugs

package bugs

// Each of these removes one part of the election rule.
var (
	ReportUnsealed   bool // A replica reports, and goes on following the old master.
	FewReports       bool // One report is enough, whatever the number of copies.
	TrustRestarted   bool // A restarted member counts as holding everything that it acknowledged.
	NoMajority       bool // One restarted member is enough after the grace period.
	ElectShorter     bool // The election does not compare the logs.
	ConfirmInherited bool // A master confirms the inherited log without a record of its own epoch.
	ShrinkUnproven   bool // A member leaves before k of the others hold everything confirmed.
	WeakenAlone      bool // A master uses a weaker rule before the controllers have stored it.
	FoundAlone       bool // Controllers without a record of the group elect the first to report.
	TrustEmptyStore  bool // An emptied store keeps the place of the store that it replaces.
)

// Election lists the faults that the simulation of whole servers must find. ConfirmInherited needs
// four elections in a particular order, so the model and a test of package replica find it instead.
var Election = map[string]*bool{
	"ReportUnsealed":  &ReportUnsealed,
	"FewReports":      &FewReports,
	"TrustRestarted":  &TrustRestarted,
	"TrustTorn":       &TrustTorn,
	"NoMajority":      &NoMajority,
	"ElectShorter":    &ElectShorter,
	"ShrinkUnproven":  &ShrinkUnproven,
	"WeakenAlone":     &WeakenAlone,
	"FoundAlone":      &FoundAlone,
	"TrustEmptyStore": &TrustEmptyStore,
}
