/*
 * A model of the election rule for Spin. scripts/model checks it, and checks that it fails with
 * each rule removed.
 *
 * Three replicas hold logs of at most two records. A record is the epoch in which it was written,
 * because one epoch has one master. Sets of replicas are bit masks. Any master may be sealed at any
 * time and goes on until it learns of that, so the model covers every delay and partition.
 *
 * The property: every master holds every confirmed record, at the same position.
 *
 *   COPIES     k at the start: 2, or WHOLE for the whole set
 *   EPOCHS     the last epoch
 *   RESTARTS   the number of restarts; one of them may lose any end of its log, knowingly or not
 *   CHANGES    the number of changes that masters make to the set or to k
 *   DISKS      if it is defined, a record needs only a majority of the disks (Rule.DiskMajority), and
 *              every restart may be a power loss that takes any part of what was not synced
 */
#define WHOLE   3
#define MINIMUM 2
#define NONE    3

#define BIT(i)     (1 << (i))
#define HAS(s, i)  (((s) >> (i)) & 1)
#define COUNT(s)   (HAS(s, 0) + HAS(s, 1) + HAS(s, 2))
#define MASK(test) ((test(0)) | (test(1)) << 1 | (test(2)) << 2)
#define NEED(s, k) ((k) == WHOLE -> COUNT(s) : (k))
#define MIN(a, b)  ((a) < (b) -> (a) : (b))

#define NEED_DISKS(s, k) MIN(NEED(s, k), COUNT(s) / 2 + 1)

#define LEN(i)  ((first[i] != 0) + (second[i] != 0))
#define LAST(i) (second[i] != 0 -> second[i] : first[i])
#ifdef IGNORE_EPOCH
#define POS(i) LEN(i)
#else
#define POS(i) (LAST(i) * 4 + LEN(i))
#endif

/* The controllers. The members are the SyncStateSet and the eligible replicas. */
byte epoch = 1, master = 0, former = NONE;
byte members = 7, copies = COPIES, laggards = 3 - COPIES;

/* The replicas. */
byte first[3], second[3];
byte promised[3] = 1; /* The newest epoch that the replica knows. */
byte restartedIn[3];  /* The epoch of its restart, until it has caught up; otherwise 0. */
byte torn;
byte resumed;         /* It follows the master that its disk remembers, and has not connected yet. */

/* The masters. A proposed set is one that the controllers may have committed. */
byte leads = 1;
byte set[3], k[3], proposedSet[3], proposedK[3];
byte acked[9];

#ifdef DISKS
byte unsynced = 1;     /* The controllers' bound on the members whose disks lack a confirmed record. */
byte synced[3];        /* The length of a replica's log on its disk. */
byte ackedSynced[9];
byte lostPower;        /* The replicas that have lost power, until they have caught up. */
#define WITH_DISKS(statement) statement
#else
#define WITH_DISKS(statement) skip
#endif

/* The history. */
byte confirmedFirst, confirmedSecond;
byte restarts, changes;
byte silent; /* The replica that has lost records without knowing it, until it has caught up. */
bool lost;

#define HOLDS(i) ((confirmedFirst == 0 || first[i] == confirmedFirst) && \
                  (confirmedSecond == 0 || second[i] == confirmedSecond))

inline stepDown(i) {
	leads = leads & ~BIT(i);
	set[i] = 0; k[i] = 0; proposedSet[i] = 0; proposedK[i] = 0;
	acked[3 * i] = 0; acked[3 * i + 1] = 0; acked[3 * i + 2] = 0;
	WITH_DISKS(ackedSynced[3 * i] = 0; ackedSynced[3 * i + 1] = 0; ackedSynced[3 * i + 2] = 0)
}

/* The controllers take a set. Below the minimum, the replicas that leave stay members. */
inline commit(s) {
	if
	:: COUNT(s) >= MINIMUM ->
		members = s; laggards = COUNT(s) - NEED(s, copies);
		WITH_DISKS(unsynced = COUNT(s) - NEED_DISKS(s, copies))
	:: else -> members = members | s
	fi
}

#define ACKED(j)        (j == m || acked[3 * m + j] >= n)
#define IN_LOGS(s, kk)  (COUNT(MASK(ACKED) & (s)) >= NEED(s, kk))
#ifdef DISKS
#define SYNCED(j)       ((j == m -> synced[m] : ackedSynced[3 * m + j]) >= n)
#else
#define SYNCED(j)       ACKED(j)
#endif
#ifdef FEW_DISKS
#define ON_DISKS(s, kk) (COUNT(MASK(SYNCED) & (s)) >= NEED_DISKS(s, kk) - 1)
#else
#define ON_DISKS(s, kk) (COUNT(MASK(SYNCED) & (s)) >= NEED_DISKS(s, kk))
#endif
#define ENOUGH(s, kk)   (IN_LOGS(s, kk) && ON_DISKS(s, kk))

#ifdef CONFIRM_INHERITED
#define OWN_RECORD true
#else
#define OWN_RECORD ((n == 1 -> first[m] : second[m]) == promised[m])
#endif
#ifdef IGNORE_PROPOSAL
#define PROPOSAL_AGREES true
#else
#define PROPOSAL_AGREES (proposedSet[m] == 0 || COUNT(proposedSet[m]) < MINIMUM || ENOUGH(proposedSet[m], proposedK[m]))
#endif

/* A master confirms as soon as it may, which is the worst case for the property. */
inline confirm() {
	n = LEN(m);
	do
	:: n == 0 || !HAS(leads, m) || COUNT(set[m]) < MINIMUM -> break
	:: else ->
		if
		:: OWN_RECORD && ENOUGH(set[m], k[m]) && PROPOSAL_AGREES ->
			assert(confirmedFirst == 0 || confirmedFirst == first[m]);
			assert(confirmedSecond == 0 || n == 1 || confirmedSecond == second[m]);
			confirmedFirst = first[m];
			confirmedSecond = (n == 2 -> second[m] : confirmedSecond);
			assert(master == NONE || !HAS(leads, master) || HOLDS(master));
			break
		:: else -> n--
		fi
	od
}

/* The barrier: newcomers have synced the whole log, and the new set could confirm it. */
#define NEWCOMERS_READY(s) ((s & ~set[m] & ~MASK(SYNCED)) == 0)
#if defined(DISKS) && !defined(NO_DISK_BARRIER)
#define ALL_HAVE_IT(kk) false
#else
#define ALL_HAVE_IT(kk) (k[m] == WHOLE && kk == WHOLE)
#endif
#ifdef NO_BARRIER
#define BARRIER(s, kk) NEWCOMERS_READY(s)
#else
#define BARRIER(s, kk) NEWCOMERS_READY(s) && (COUNT(s) < MINIMUM || ALL_HAVE_IT(kk) || ENOUGH(s, kk))
#endif

#ifdef RESUME_ANY
#define RESUMES true
#else
#define RESUMES (k[0] != 2 && k[1] != 2 && k[2] != 2 && proposedK[0] != 2 && proposedK[1] != 2 && proposedK[2] != 2)
#endif

/* The reports. A replica reports once it has stopped following. */
#ifdef NO_SEAL
#define REPORTED(j) true
#else
#define REPORTED(j) (promised[j] == epoch)
#endif
#ifdef TRUST_RESTARTED
#define CONTINUOUS(j) true
#else
#define CONTINUOUS(j) (restartedIn[j] == 0)
#endif
#ifdef FEW_REPORTS
#define QUORUM 1
#else
#define QUORUM (laggards + 1)
#endif
#ifdef TRUST_TORN
#define INTACT (heard & members)
#else
#define INTACT (heard & members & ~torn)
#endif
#if defined(NO_MAJORITY) || defined(TRUST_MEMORY)
#define MAJORITY 1
#else
#define MAJORITY (COUNT(members) == 2 -> 1 : COUNT(members) / 2 + 1)
#endif
#if defined(DISKS) && !defined(TRUST_MEMORY)
#define WITNESSES (COUNT(INTACT) > unsynced -> INTACT : INTACT & ~lostPower)
#else
#define WITNESSES INTACT
#endif
#ifdef REPORT_UNSYNCED
#define SYNC_TO_REPORT skip
#else
#define SYNC_TO_REPORT WITH_DISKS(synced[m] = LEN(m))
#endif

#define BEHIND(c)   ((POS(0) <= POS(c)) | (POS(1) <= POS(c)) << 1 | (POS(2) <= POS(c)) << 2)
#define SUPPORT(c)  (witnesses & BEHIND(c))
#define PROVEN(c)   (HAS(witnesses, c) && (COUNT(SUPPORT(c)) >= QUORUM || HAS(SUPPORT(c), former)))
#define HIGHEST(c)  (HAS(heard, c) && (heard & ~BEHIND(c)) == 0)
#define ALL_HEARD   ((members & ~heard) == 0)
#define AFTER_GRACE (COUNT(INTACT) >= MAJORITY && COUNT(WITNESSES) >= QUORUM)

/*
 * The rule has one limit. With two copies, a replica that has lost records without knowing it and
 * one that stays out of the controllers' reach are two losses. The model leaves that case out.
 */
#ifdef NO_LIMIT
#define BEYOND_LIMIT false
#define MAY_FORGET   true
#else
#define BEYOND_LIMIT (!ALL_HEARD && (silent & heard & members) != 0 && COUNT(members) - laggards == 2)
#define MAY_FORGET   (COUNT(set[0]) == 3 && proposedSet[0] == 0 && master != 0)
#endif

active proctype group() {
	byte m, n, heard, witnesses, complete, next, nextK;

	d_step { set[0] = 7; k[0] = COPIES };
end:	do
	:: atomic { /* The controllers seal the epoch. */
		master != NONE && epoch < EPOCHS -> epoch++; former = master; master = NONE
	}
	:: atomic {
		if :: m = 0 :: m = 1 :: m = 2 fi;
		if
		:: promised[m] < epoch -> promised[m] = epoch; stepDown(m); resumed = resumed & ~BIT(m); SYNC_TO_REPORT
#ifdef DISKS
		:: synced[m] < LEN(m) -> synced[m] = LEN(m)
#endif

		:: HAS(leads, m) && LEN(m) == 0 -> first[m] = promised[m]
		:: HAS(leads, m) && LEN(m) == 1 -> second[m] = promised[m]

		:: HAS(leads, m) -> /* A follower truncates or copies, and acknowledges. */
			if :: n = (m + 1) % 3 :: n = (m + 2) % 3 fi;
			if
			:: promised[n] == promised[m] ->
#ifndef KEEP_ACKS
				if /* The follower may have forgotten a seal, so the others must prove that there is none. */
				:: HAS(resumed, n) ->
					resumed = resumed & ~BIT(n); acked[3 * m + 3 - m - n] = 0;
					WITH_DISKS(ackedSynced[3 * m + 3 - m - n] = 0)
				:: else
				fi;
#endif
				if
				:: first[n] != first[m] && first[n] != 0 -> first[n] = 0; second[n] = 0
				:: first[n] != first[m] && first[n] == 0 -> first[n] = first[m]
				:: first[n] == first[m] && second[n] != second[m] && second[n] != 0 -> second[n] = 0
				:: first[n] == first[m] && second[n] == 0 -> second[n] = second[m]
				:: else
				fi;
				acked[3 * m + n] = LEN(n);
				WITH_DISKS(synced[n] = MIN(synced[n], LEN(n)); ackedSynced[3 * m + n] = synced[n]);
				if
				:: LEN(n) == LEN(m) && promised[m] >= restartedIn[n] ->
					restartedIn[n] = 0; torn = torn & ~BIT(n); silent = silent & ~BIT(n);
					WITH_DISKS(lostPower = lostPower & ~BIT(n))
				:: else
				fi
			:: else
			fi

		:: HAS(leads, m) && master == m && changes < CHANGES && proposedSet[m] == 0 -> /* It changes the set or k. */
			n = LEN(m);
			if
			:: next = set[m] ^ BIT((m + 1) % 3)
			:: next = set[m] ^ BIT((m + 2) % 3)
			:: next = set[m]
			fi;
			nextK = (next == set[m] -> 2 + WHOLE - k[m] : k[m]);
			if
			:: BARRIER(next, nextK) -> changes++; proposedSet[m] = next; proposedK[m] = nextK; copies = nextK; commit(next)
			:: else
			fi
		:: proposedSet[m] != 0 ->
			set[m] = proposedSet[m]; k[m] = proposedK[m]; proposedSet[m] = 0; proposedK[m] = 0
#ifdef WEAKEN_ALONE
		:: HAS(leads, m) && changes < CHANGES -> changes++; k[m] = 2
#endif

		:: restarts < RESTARTS ->
			restarts++; stepDown(m); restartedIn[m] = epoch;
			if
#ifdef DISKS
			:: synced[m] < LEN(m) ->
				if :: synced[m] == 0 -> first[m] = 0 :: LEN(m) == 2 fi;
				second[m] = 0;
				lostPower = lostPower | BIT(m)
#else
			:: !lost && LEN(m) > 0 ->
				lost = true;
				if :: first[m] = 0 :: LEN(m) == 2 fi;
				second[m] = 0;
				if :: torn = BIT(m) :: silent = BIT(m) fi
#endif
			:: true
			fi;
			WITH_DISKS(synced[m] = LEN(m));
			if /* Under the whole-set rule it may follow the master that its disk remembers. */
			:: promised[m] = epoch; resumed = resumed & ~BIT(m)
			:: RESUMES && MAY_FORGET && silent == BIT(m) -> promised[m] = 1; resumed = resumed | BIT(m)
			:: RESUMES && torn != BIT(m) && promised[m] < epoch -> resumed = resumed | BIT(m)
			fi

		:: master == NONE -> /* The controllers elect m, having heard some of the reports. */
			if :: heard = 7 :: heard = BIT(m) :: heard = 7 ^ BIT((m + 1) % 3) :: heard = 7 ^ BIT((m + 2) % 3) fi;
			heard = heard & MASK(REPORTED);
			witnesses = heard & members & MASK(CONTINUOUS);
			complete = MASK(PROVEN);
			if
			:: complete == 0 && (ALL_HEARD || AFTER_GRACE) && !BEYOND_LIMIT -> complete = MASK(HIGHEST)
			:: else
			fi;
			if
			:: HAS(complete, m) ->
				assert(HOLDS(m));
#ifdef KEEP_LAGGARDS
				complete = heard;
#endif
				if
				:: next = BIT(m) | complete & members
				:: next = BIT(m) | complete & members & ~BIT((m + 1) % 3)
				:: next = BIT(m) | complete & members & ~BIT((m + 2) % 3)
				:: next = BIT(m)
				fi;
				commit(next);
				stepDown(m);
				master = m; former = NONE; leads = leads | BIT(m); promised[m] = epoch; set[m] = next; k[m] = copies;
				restartedIn[m] = 0; torn = torn & ~BIT(m); silent = silent & ~BIT(m);
				WITH_DISKS(lostPower = lostPower & ~BIT(m))
			:: else
			fi
		:: else
		fi;
		d_step { confirm(); m = 0; n = 0; heard = 0; witnesses = 0; complete = 0; next = 0; nextK = 0 }
	}
	od
}
