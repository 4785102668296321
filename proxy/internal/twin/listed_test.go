package twin

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/manual"
)

// row is a difference from Apache RocketMQ, in the words with which the manual lists it.
type row struct{ words string }

var rows []row

func listed(words string) row {
	rows = append(rows, row{words})
	return row{words}
}

var (
	laterDispatch      = listed("An acknowledged message can be read at once.")
	roundedTimers      = listed("A timer message is due to the millisecond")
	recreatedTopic     = listed("A consumer that pulls a recreated topic at its old offset is sent to the start.")
	endedTransactions  = listed("Deleting a topic ends its timer messages and open transactions.")
	ownSubscriptions   = listed("has its own subscription.")
	heldFilters        = listed("A held pull or pop ends without messages once its consumer has changed its filter.")
	earlierLocks       = listed("A disconnected member's lock is free after 31 s.")
	deletedRetries     = listed("Deleting a consumer group with its offsets deletes its retry topics.")
	repeatedBatch      = listed("A repeated ordered batch has no new messages.")
	heldAfterLeaving   = listed("Returns nothing to a held pull or pop of a member that has left")
	listedClients      = listed("Brokers list the proxy's clients.")
	resetLeases        = listed("An offset reset ends invisible times without a retry.")
	pausedLeases       = listed("Invisible times pause for up to 10 s while a broker group has no master")
	addedProperties    = listed("Leaves `CASTOR_OWNER` on a user's timer message")
	refusalStatus      = listed("A broker's refusal has a status that names its cause")
	retryFilter        = listed("Repeats an ordered batch whatever the filter is now, and applies SQL92")
	forgottenBatch     = listed("Forgets the deliveries of an ordered batch")
	returnedMessage    = listed("Leaves `WAIT` as it is on a returned message")
	passedAgain        = listed("Can judge messages again that an empty pop has passed")
	undelayedLetter    = listed("Gives a dead letter no `REAL_TOPIC` and `REAL_QID`")
	promptRetry        = listed("Does not delay the retry of a popped message again")
	followingRetries   = listed("Retries follow a change between push and POP.")
	skippedRetries     = listed("A reset to the present also skips the waiting retries of pops.")
	closedQueue        = listed("Commits a transaction to another queue if its own has been closed")
	closedBatch        = listed("Keeps an ordered batch invisible while its queue is closed")
	resetOfNoQueue     = listed("Refuses to reset a queue that the topic lacks")
	resetPastTheEnd    = listed("Takes a reset to the offset after the end of a queue as one to the end")
	unconfirmedSend    = listed("A send that cannot be confirmed gets `SERVICE_NOT_AVAILABLE`")
	pendingReset       = listed("A reset is pending [until a consumer has followed it]")
	claimedOrigin      = listed("adds `CASTOR_GROUP` or `CASTOR_CLAIMED` to some retries and dead letters")
	countedAttempts    = listed("Adds `CASTOR_ATTEMPTS` to some dead letters of gRPC consumers")
	sparedAck          = listed("Stops the count of an acknowledged message that an ordered batch repeats")
	sparedPostponement = listed("Counts no retry for a message that is put off")
	endedSubscription  = listed("Delivers nothing of a lite topic once its consumer has unsubscribed")
	singleDeadLetter   = listed("Keeps the dead letter of a lite topic's first message out of that lite topic")
	waitingLiteTopic   = listed("Delivers a lite topic at once after a reset, or after its subscriber has crashed")
	keptByClone        = listed("Keeps a consumer group's offset in a queue in which the source of a clone has none")
	deadLetterOrigin   = listed("Sets `DLQ_ORIGIN_TOPIC` and `DLQ_ORIGIN_MESSAGE_ID`")
)

// isListed reports whether a property of a message is a listed difference.
func (s *side) isListed(name string, properties map[string]string) bool {
	isDead := properties["DELAY"] == "0" || properties["DELAY"] == "-1" // On Apache's side.
	isDestination := strings.HasPrefix(name, "REAL_")
	switch {
	case strings.HasPrefix(name, "DLQ_ORIGIN_"):
		return !s.allows(deadLetterOrigin)
	case name == "CASTOR_GROUP", name == "CASTOR_CLAIMED":
		return !s.allows(claimedOrigin)
	case name == "CASTOR_ATTEMPTS":
		return !s.allows(countedAttempts)
	case isDead && isDestination, properties["DELAY"] == "0" && (name == "DELAY" || name == "TIMER_DELIVER_MS"):
		return s.allows(undelayedLetter)
	case name == "CASTOR_OWNER", isDestination && properties["TRAN_MSG"] != "" && properties["DELAY"] == "":
		return !s.allows(addedProperties)
	case name == "WAIT" && properties["ORIGIN_MESSAGE_ID"] != "":
		return s.allows(returnedMessage) || properties[name] == "true"
	case isDestination && properties["ORIGIN_GROUP"] != "" && properties["DELAY"] != "": // Apache delays it again.
		s.allows(promptRetry)
		return true
	}
	return false
}

var deliveredBody = regexp.MustCompile(`\bm\d+(-later)? at=`)

// mayBeJudgedAgain reports whether the first difference can be that of the row passedAgain: only Castor
// delivers a message, and for the first time. That depends on the resets and deletions of other programs.
func mayBeJudgedAgain(castor, apache []string) bool {
	n := equalLines(castor, apache)
	if n == len(castor) {
		return false
	}
	known, _, _ := strings.Cut(strings.Join(apache[:n+1], "\n"), storedNote)
	line, _, _ := strings.Cut(castor[n], storedNote)
	return slices.ContainsFunc(deliveredBody.FindAllString(line, -1), func(body string) bool {
		return !strings.Contains(known, body)
	})
}

// mayBeSentBackAgain reports whether the first difference can be that of the row recreatedTopic: after the topic was
// recreated, Castor delivers more than Apache, and all that Apache does. That depends on the time of an election.
func mayBeSentBackAgain(castor, apache []string) bool {
	n := equalLines(castor, apache)
	if n == len(castor) || !strings.Contains(strings.Join(castor[:n+1], "\n"), "(recreate ") {
		return false
	}
	got, want := deliveredBody.FindAllString(castor[n], -1), deliveredBody.FindAllString(apache[n], -1)
	isSkipped := func(body string) bool { return !slices.Contains(got, body) }
	return len(got) > len(want) && !slices.ContainsFunc(want, isSkipped)
}

// allows marks a place that makes allowance for a listed difference. It reports whether this is Apache's side.
func (s *side) allows(row) bool { return s.Name == apacheName }

func TestEachAllowedDifferenceIsInTheManual(t *testing.T) {
	pages := manual.Pages(t, "../../..")
	text := strings.ReplaceAll(pages["docs/reference/differences.md"], "\n", " ")
	for _, r := range rows {
		if !strings.Contains(text, r.words) {
			t.Errorf("the manual does not list %q", r.words)
		}
	}
}
