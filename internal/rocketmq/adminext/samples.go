package adminext

const (
	// FineStepMs is the time between two samples of the last FineSpanMs.
	FineStepMs = 10_000
	FineSpanMs = 5 * 60_000
	// CoarseStepMs is the time between two samples of the last CoarseSpanMs.
	CoarseStepMs = 60_000
	CoarseSpanMs = 60 * 60_000
	// MaxSampleGapMs is the longest time between two measurements over which samples are averaged. A broker with
	// many queues measures less often than once a step.
	MaxSampleGapMs = 3 * 60_000
	// UnknownFigure stands for a figure of a Sample that was not measured.
	UnknownFigure = -1
)

// SampleQuery is the body of GET_SAMPLES.
type SampleQuery struct {
	// Group names a consumer group. Empty means the whole broker.
	Group string `json:"group"`
}

// Samples is the response to GET_SAMPLES. It holds what one replica remembers.
type Samples struct {
	// Series begins with the finest. It is empty if the replica has not measured the subject.
	Series []SampleSeries `json:"series"`
	// AbsentAgoMs says that the subject did not exist so long ago, so that it adds nothing to the figures of that
	// time. 0 is unknown.
	AbsentAgoMs int64 `json:"absentAgoMs,omitempty"`
	// LeftOut means that the replica has no memory for this consumer group's samples.
	LeftOut bool `json:"leftOut,omitempty"`
}

// SampleSeries holds samples at regular steps. It has ages in place of times, so that no two clocks are compared.
type SampleSeries struct {
	StepMs int64 `json:"stepMs"`
	// AgeMs is the age of the first of Samples, which is the newest.
	AgeMs   int64    `json:"ageMs"`
	Samples []Sample `json:"samples"`
}

// Sample describes one step. Each figure can be UnknownFigure, and has about four significant digits.
type Sample struct {
	// Lag is that at the end of the step.
	Lag float64 `json:"lag"`
	// In and Out are the messages a second that were produced, and that consumer groups have completed.
	In  float64 `json:"in"`
	Out float64 `json:"out"`
	// LatencyMs is the 99th percentile of the time to store a message. Only a master has it, for the whole broker.
	LatencyMs float64 `json:"latencyMs"`
}
