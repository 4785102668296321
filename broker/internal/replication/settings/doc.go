// Package settings gives all replicas of a broker group the same value of each group setting.
//
// Every replica has its own configuration file, and a failover makes any of them the master. If
// the files decided, one outdated fileReservedTime could delete the messages of the whole group. So
// the value of each key of conf.GroupScope is a row of the replicated state
// (state.Tables.Settings), which only the master writes. A key without a row has each replica's own
// value, and so has every key behind a Java master. Keys of the process scope never have a row,
// and apply only to the replica on which they are set.
//
// # How a value becomes a row
//
//   - The first master of a new group logs the values of its file (logFirstRows).
//   - An operator sends UPDATE_BROKER_CONFIG to any replica (Update). That replica passes the
//     group's hot and restart keys to the master with SYNC_GROUP_SETTINGS (Accept), and answers
//     once the master's record is confirmed. The request cannot change the group's other keys.
//     Only the replica that got the command also writes the values into its file.
//   - An operator edits a file and restarts that replica, which finds the edit by comparing the
//     file with that of its last start (localState.next). The master logs a harmless edit at once
//     (isHarmless). Any other edit waits until more than half of all replicas have the same edit
//     (logMajorityEdits), and stricter access control also until the master's own file has it. A
//     single broker takes every edit at once.
//   - The master finds that all replicas have one value for a key without a row, as after an
//     upgrade (logAgreedValues).
//   - A row holds the default of an earlier release, and no replica has set the key (logNewDefaults).
//   - The master clears soleZoneReplicas when a second zone is in sync (endSoleZone).
//
// # How a row reaches a replica
//
//  1. The master appends a state.SettingPut to the CommitLog. Package broker/internal/replication/replica copies it to
//     the followers like any message.
//     The master's answers to SYNC_GROUP_SETTINGS also have the rows.
//  2. Each replica's store applies the record once it is confirmed, and calls Applied.
//  3. Run calls refreshLocked, which lays the rows over the values of the file (wantedLocked), and
//     passes the result to Deps.Impose, in broker/reconfigure.go. A hot key is then in force.
//     It leaves out a row that contradicts this replica's other keys, or that only a later release
//     knows (overlay).
//  4. The replica saves the rows in the file castor.settings of its store. At the next start, Load
//     applies them before the store opens. A key that needs a restart comes into force only then.
//
// A replica that was down or is new would pass through old values while it copies the log. So
// after each start it asks the master for the current rows (syncWithMaster), and keeps to that
// answer until its own state has reached the answer's log offset. A new master puts the rows of its
// state into force before it serves (BeginTerm).
//
// # Invariants
//
//   - A row outranks a line of the file that nobody has edited. The exceptions are access control
//     (see below), and after a restore a longer retention (restoredEdits).
//   - With replicas, one file alone cannot make a change that may delete data, refuse clients or
//     weaken access control. While such an edit waits, it is not in force even on its own replica,
//     unless only a start can apply the key.
//   - A value that a broker has written into a file is no edit. A mark in the file says so (package
//     confmark), so this also holds after the store or the file was restored, apart from that
//     longer retention.
//   - Until a replica has learned the current rows, it offers no edit to the master, and its own
//     fileReservedTime expires nothing (Stale).
//
// # Three kinds of key with their own rules
//
//   - The acknowledgement rule (isAckRule). In controller mode, a master that lacks replicas can
//     confirm nothing until the rule is lowered. It applies such a command first, and logs it when
//     it can.
//   - Access control (isProtection). The checks need secrets and files of the process, so a row
//     does not switch them on. A replica with weaker checks than the rows serves no clients
//     (Exposed) until its own file is corrected. While an edit that weakens them waits, the rows of
//     authLogOnly and of the whitelists stay in force.
//   - The retention of cold storage (isInCatalog) has no row. Package archive keeps it.
//
// # Files
//
//	settings.go    the values in force; read it first
//	update.go      an operator's request
//	exchange.go    what a replica asks of its master
//	master.go      writing rows
//	defaults.go    how a changed default reaches an existing group
//	localstate.go  castor.settings, and how a start finds edits
//	edits.go       which edits are harmless, when an edit ends, and the majority (pure)
//	file.go        the configuration file and its marks
//	values.go      sets of values, and the kinds of key (pure)
//	status.go      where a replica differs from its group
package settings
