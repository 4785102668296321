package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// rivals is a broker on whose topic T the user books has begun a transaction. The user till may send to T too.
type rivals struct {
	*testBroker
	root, books, till *peer
	commit            *header.EndTransactionRequest
}

func withRivals(t *testing.T, name string, test func(rivals)) {
	t.Run(name, func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T) {
			s, _ := startLimited(t, limitCase{keys: map[string]string{
				"recallMessageEnable": "true", "transactionTimeOut": "1000",
				"transactionCheckInterval": "1000", "transactionCheckMax": "100",
			}})
			r := rivals{testBroker: s.testBroker, root: s.root}
			r.books = s.root.addUser("books", "Topic:T")
			r.till = s.root.addUser("till", "Topic:T")
			r.commit = r.books.begin("salary")
			test(r)
		})
	})
}

func TestOnlyItsOwnerDecidesATransaction(t *testing.T) {
	const foreign = "another user"
	withRivals(t, "by its offset", func(r rivals) {
		r.till.refused(code.EndTransaction, rollbackOf(r.commit), nil, code.NoPermission, foreign)
		r.till.refused(code.EndTransaction, r.commit, nil, code.NoPermission, foreign)
		r.books.ok(code.EndTransaction, r.commit, nil)
		r.wantCommitted("salary")
		r.till.refused(code.EndTransaction, rollbackOf(r.commit), nil, code.NoPermission, foreign)
	})
	withRivals(t, "by a check", func(r rivals) {
		r.till.joinProducers("P")
		time.Sleep(5 * time.Second)
		r.books.joinProducers("P")
		r.books.answerCheck(r.books.nextCheck(), 0)
		r.books.answerCheck(r.books.nextCheck(), message.FlagCommit)
		r.wantCommitted("salary")
		r.want("checks that till has received", len(r.till.pushed), 0)
	})
	withRivals(t, "so another cannot use up its checks", func(r rivals) {
		time.Sleep(5 * time.Second)
		unknown := *r.commit
		unknown.CommitOrRollback = 0
		unknown.FromTransactionCheck = true
		r.till.ok(code.EndTransaction, &unknown, nil)
		time.Sleep(time.Second)
		r.books.ok(code.EndTransaction, r.commit, nil)
		r.want("checks", string(r.all("T", 1)[0].Properties().Lookup(rocketmq.PropTransactionChecks)), "")
	})
	withRivals(t, "after it was discarded and the broker has restarted", func(r rivals) {
		r.root.ok(code.UpdateBrokerConfig, nil, "transactionCheckMax=1")
		r.books.joinProducers("P")
		r.awaitTransactions(0, 1)
		r.restart()
		r.until("it is master", func() bool { return r.journal.Accepting() != nil && r.ha.CheckSend() == nil })
		r.login("till").refused(code.EndTransaction, rollbackOf(r.commit), nil, code.NoPermission, foreign)
		r.login("books").ok(code.EndTransaction, r.commit, nil)
	})
}

func TestLongNamesLeaveRoomForFewerTransactions(t *testing.T) {
	withRivals(t, "of their user", func(r rivals) {
		leaveOnlyReserves(r.Broker, 128*50*limits.TransactionKind.Cost)
		h := sendToQueueZero("T")
		long := strings.Repeat("x", 255)
		h.Properties = propText("TRAN_MSG", "true", "PGROUP", long, "UNIQ_KEY", long)
		n, _ := r.till.sendUntilRefused(h, "x")
		r.want("they are refused in time", n > 0 && n < 20, true)
		r.books.begin("short")
	})
}

func TestAnotherUserDecidesATransaction(t *testing.T) {
	withRivals(t, "if it has taken over from a deleted one", func(r rivals) {
		r.till.joinProducers("P")
		time.Sleep(5 * time.Second)
		r.root.ok(code.AuthDeleteUser, rawHeader{"username": "books"}, nil)
		r.till.answerCheck(r.till.nextCheck(), message.FlagCommit)
		r.wantCommitted("salary")
	})
	withRivals(t, "if it is a super user", func(r rivals) {
		r.root.ok(code.EndTransaction, r.commit, nil)
		r.wantCommitted("salary")
	})
}

// A proxy reads the half message with its own account, which need not be a super user's.
func TestATransactionCanBeViewedAfterItsFirstRecordIsGone(t *testing.T) {
	t.Parallel()
	b := startBroker(t, secured(map[string]string{"fileReservedTime": "0", "cleanResourceInterval": "3600000"}))
	root := b.login("root")
	commit := root.begin("a")
	for range 5 {
		root.send("T", 0, strings.Repeat("x", 1<<20))
	}
	root.ok(code.DeleteExpiredCommitLog, nil, nil)
	b.until("the first segment is deleted", func() bool { return b.store.Log.Min() > 0 })
	view := &header.ViewMessageRequest{Offset: commit.CommitLogOffset}
	for _, viewer := range []*peer{root, root.addUser("proxy", "Topic:T")} {
		var half message.View
		check.NoError(t, half.Parse(viewer.ok(code.ViewMessageByID, view, nil).Body))
		check.Equal(t, "its topic", string(half.Properties().Lookup(message.PropRealTopic)), "T")
	}
	root.addUser("stranger", "Topic:other").refused(code.ViewMessageByID, view, nil, code.NoPermission, "Topic:T")
}
