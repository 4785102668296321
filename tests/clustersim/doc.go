// Package clustersim runs a whole cluster in virtual time and checks
// docs/develop/guarantees.md against it.
//
// The servers are those that ship: a name server, controllers with raft, and brokers with all their
// services. They run in one testing/synctest bubble on a simnet network and on vfs.Mem disks. The
// simulation uses them only from outside, through configuration keys, remoting requests and files.
//
//	make sim-cluster SEED=1 SEEDS=200
//	SEED=17 SEEDS=1 go test -v -run TestSeeds ./tests/clustersim
//	SEEDS=400 go test -run TestSeeds/retention ./tests/clustersim
//
// A failing seed prints its topology, its events and its symptoms. With -v it also prints the
// servers' logs. A seed fixes the topology and the draws of the faults, but not the order in which
// Go runs goroutines, so a failure may need -count to show again.
//
// # A run
//
//	topology_test.go   draws replicas, controllers, zones and keys
//	process_test.go    starts and ends servers; disk_test.go holds their files
//	workload_test.go   sends and pulls; services_test.go uses transactions, timers, POP and locks
//	compaction_test.go updates and checks a compacted topic
//	lite_test.go       sends, consumes and checks lite topics
//	lmq_test.go        compares light message queues with the main topic
//	emptied_test.go    empties a topic and checks that it stays so
//	faults_test.go     draws overlapping faults from actions_test.go; scenarios_test.go scripts some
//	observer_test.go   follows the controllers' view of the group
//	oracle_test.go     decides which losses and which waits the faults allow
//	recovery_test.go   ends the faults and requires the group to recover
//	checks_test.go     compares the clients' history with the final log
//	report_test.go     counts symptoms, and how often each guarantee was exercised
//
// # Small disks
//
// Every fourth seed runs one to three replicas on disks of about a hundred segments, often of unequal
// size, and sometimes with cold storage. Timers and transactions from the first segments stay pending
// while retention passes them. A client reads every queue ahead of retention, and what it has read
// stands for the final log.
//
//	retention_test.go  draws the disks, the load and the faults
//	load_test.go       fills the disks, and deletes a topic with pending timers
//	damage_test.go     flips bits in records that a service has yet to copy
//	bucket_test.go     loses objects, and makes the bucket refuse or hang
//	space_test.go      requires room on every disk, and that every retained message is readable
//
// The test's goroutine injects all faults. Each server, each client and the observer have their own.
//
// Virtual time passes only while all of them are blocked, and waiting for a sync.Mutex does not count.
// A lock that is held during a wait for the network or a timer must be a longlock.Mutex.
//
// # Limits
//
// Disks take no time and report no I/O errors, so a process ends only while it waits. The bbolt files are
// real ones, in /dev/shm where that exists, and lose nothing in a power loss. A paused process
// neither sends nor receives, but its timers run. A clock step moves only Clock.NowMs. There is one
// group, and no TLS, netpoll, port keeper, watchdog, proxy or backup.
//
// On small disks, segments go for lack of space and never for their age, bits flip only in bodies,
// and the other faults are those that lose nothing. The bucket is objstoretest.Mem, without S3.
package clustersim
