// Package applycmd implements `castor export` and `castor apply`, which keep the definitions of a
// cluster in one YAML file.
//
// document.go describes the file, and survey.go reads the cluster. An export is a function of the
// survey, so the same cluster always gives the same file. A plan is a function of the survey and
// the file. The brokers have no transaction that spans these writes, and the tool keeps no state,
// so a run that follows an interruption plans the rest.
//
// Invariants:
//   - Both commands need a master in every broker group, because a missing one may have any
//     definition. If broker groups disagree, the export fails unless -like names the one to follow.
//   - A plan has found every refusal before anything is written.
//   - The writes have an order from which a new plan finds the rest. Deletions come last.
//   - The command cannot lock itself or the servers out. It never changes its own user, the
//     servers' user, or a user of an ACL file. Apache's brokers do not name the last two, so there
//     -prune keeps all super users.
//   - The command reads the cluster again at the end, and fails if a difference remains, because a
//     broker group may have returned or lost a write meanwhile.
//
// Brokers show passwords only to a super user. Any other caller cannot compare them, and so sets
// them again in each run.
package applycmd
