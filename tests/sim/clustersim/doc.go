// Package clustersim runs a whole cluster in virtual time and checks
// docs/develop/guarantees.md against it.
//
// The servers are those that ship: a name server, controllers with raft, and brokers with all their
// services. They run in one testing/synctest bubble on a simnet network and on vfs.Mem disks. The
// clients and their checker are those of package workload.
//
//	tests/sim/clustersim/run
//	SEED=1 SEEDS=400 tests/sim/clustersim/run -v -run TestSeeds/retention
//	tests/sim/clustersim/search
//
// The first command is the gate: the scripted scenarios and the fixed seeds. The last one runs fresh
// seeds. Under a plain go test, all simulated runs are skipped.
//
// # Repeating a run
//
// A seed fixes the whole run. The script run builds the tests with the overlay of the folder overlay, under
// which Go's runtime takes the order of goroutines, select, maps and timers from the seed. Each run has a
// process of its own with one P. The tests read these variables:
//
//	SEED, SEEDS   the first seed, and the number of seeds
//	SCHEDULE      another order of goroutines for the same topology and faults
//	REPEAT        make each run so many times, and require equal traces
//	TRACES        the folder for the traces of runs that fail; the script run sets out/clustersim
//	KEEP          if it is set, keep the traces of runs that pass too
//
// # Profiles
//
//	elections   any faults, also those that lose messages; the oracle says which losses they allow
//	disks       a group of three, one of which gets a short disk, bad files or an empty store
//	fixed       a master and its slaves
//	groups      two broker groups, and settings for the whole cluster
//	upgrade     replicas that go from the latest release's format level to the current one
//	retention   disks of about a hundred segments, with timers and transactions that retention passes,
//	            consumers just ahead of it, flipped bits, and sometimes a faulty bucket;
//	            most runs have a kept topic, and half have slips of an operator
//
// Each seed takes about half of the workload's flows, which include order by key and broadcasts.
// Only the first profile has faults that may lose what was answered. TestMistakes and TestMistakeSeeds make
// one mistake of an operator in each run, and no other fault.
//
// TestDisasterSeeds is the profile for disasters. It loses a site under either promise, or most hosts, and then runs
// the real commands that the status names. Servers restart at any step, and a second loss may interrupt the way home.
//
// # Files
//
//	topology, process, disk   the cluster; groups and upgrade add to it
//	faults, diskfaults        random faults, made of actions; scenarios and election script some
//	slowdisks, blocks         disks that are slow, or that tear, lose and misplace blocks
//	workload, linear          the clients, and the check of linearizability
//	observer, oracle, excuse  what the faults so far allow
//	recovery, report, trace   the end of a run
//	child                     the process of a run
//	events, exemptions        what the checker reads in the logs, and scripts that need it
//	found                     cases that seeds have found; seeds.md lists them all
//	mistakes, wrongclock, restore, foreign   an operator's mistakes
//	histories                 empty folders, returning disks, clones and strangers
//	disaster, rescuer, shop   disasters, their operator and their application
//	retention, load, damage, bucket, space   small disks
//	kept                      the slips that a kept topic must survive
//
// The test's goroutine injects all faults. Each server, each client and the observer have their own.
// Virtual time passes only while all of them are blocked, and waiting for a sync.Mutex does not count.
// A lock that is held during a wait for the network or a timer must be a longlock.Mutex. The overlay
// replaces the mutexes of the broker and the store with those of simsync, so that disks can hang.
//
// # Limits
//
// A run repeats on Linux, with the same source, Go release and architecture. Any change to the servers
// can change the run of every seed. Goroutines switch only where they block or take a lock of simsync, so
// the simulation finds no data race.
//
// The bbolt files are real ones, in /dev/shm where that exists. They can be lost, outdated or damaged
// between two runs of a server, and a power loss leaves them in the middle of a commit. But their writes
// neither fail nor hang. A paused process neither sends nor receives, but its timers run.
// A clock step moves only Clock.NowMs. No run lasts long
// enough for a segment to reach its age. There is no static topic, acting master, TLS, netpoll, port keeper,
// watchdog, proxy or backup, and the bucket is objstoretest.Mem.
package clustersim
