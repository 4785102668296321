package adminext

// DedupQuery is the body of FETCH_DEDUP_WINDOW. It names a physical queue.
type DedupQuery struct {
	Topic   string `json:"topic"`
	QueueID int32  `json:"queueId"`
	From    int64  `json:"from"` // It is 0, or the Next of the previous page.
}

// DedupPage is the response to a DedupQuery.
type DedupPage struct {
	Keys []DedupKey `json:"keys"`
	Next int64      `json:"next"` // It is 0 on the last page.
}

// DedupKey is a send that is within its window.
type DedupKey struct {
	Hash        string `json:"hash"`
	LeftMs      int64  `json:"leftMs"`
	Phy         int64  `json:"phy"`
	QueueOffset int64  `json:"queueOffset"` // It is -1 if it is unknown.
	StoreHost   string `json:"storeHost"`
}
