package adminext

import "github.com/castor-mq/castor/internal/rocketmq"

// SavedFile describes a file of castor site rejoin that still waits. A list of them answers LIST_SAVED_FILES.
type SavedFile struct {
	Path     string `json:"path"`
	Messages int64  `json:"messages"` // It is 0 if the file could never be read.
	// Undecided means that the file has the half messages of open transactions.
	Undecided bool `json:"undecided,omitempty"`
	// Trouble says why some of the messages cannot be read.
	Trouble string `json:"trouble,omitempty"`
}

// SavedRead is the body of READ_SAVED_FILE. The answer has the next bytes, and is empty at the end of the file.
type SavedRead struct {
	Path     string `json:"path"`
	Position int64  `json:"position"`
}

// SavedSettlement is the body of SETTLE_SAVED_FILES.
type SavedSettlement struct {
	Paths []string `json:"paths"`
	// Dismissed means that the messages were not sent.
	Dismissed bool `json:"dismissed,omitempty"`
}

// SavedMessage is the first line of the body of STORE_SAVED_MESSAGE. The message's body follows it.
type SavedMessage struct {
	Topic      string         `json:"topic"`
	Queue      int32          `json:"queue"`
	Place      rocketmq.Place `json:"place"`
	Flag       int32          `json:"flag"`
	SysFlag    int32          `json:"sysFlag"`
	Properties []byte         `json:"properties"` // They include the id.
	// Half is set for the message of an open transaction. It is stored only if Commit is set too.
	Half   bool `json:"half,omitempty"`
	Commit bool `json:"commit,omitempty"`
}

// SavedOutcome is the answer to STORE_SAVED_MESSAGE.
type SavedOutcome string

// The outcomes.
const (
	SavedStored  SavedOutcome = "stored"
	SavedPresent SavedOutcome = "present" // The broker group had the message already.
	// SavedSuperseded means that the message was left out, because its key in a compacted topic has a newer value.
	SavedSuperseded SavedOutcome = "superseded"
	// SavedUndecided means that the broker group has no commit of a half message.
	SavedUndecided SavedOutcome = "undecided"
)
