package conf

// Timers are the keys of timer messages and their recall.
type Timers struct {
	// Accept timer messages. Those that are already pending are delivered in any case.
	TimerWheelEnable bool `conf:"timerWheelEnable" default:"true" apply:"hot" scope:"group" harm:"false,refuses"`
	// Longest delay of a timer message, in seconds. It may exceed fileReservedTime.
	TimerMaxDelaySec int32 `conf:"timerMaxDelaySec" default:"259200" min:"0" unit:"s" apply:"hot" scope:"group" harm:"lower,refuses"`
	// Suspend the delivery of timer messages. They stay pending.
	TimerStopDequeue bool `conf:"timerStopDequeue" default:"false" apply:"hot" scope:"group" harm:"true,refuses"`
	// Number of timer messages due in one second above which further ones are refused at random.
	// At twice this number all are refused. Setting a limit makes timer sends slower.
	TimerCongestNumEachSlot int32 `conf:"timerCongestNumEachSlot" default:"2147483647" min:"1" apply:"hot" scope:"group" harm:"lower,refuses"`
	// Let producers recall timer messages.
	RecallMessageEnable bool `conf:"recallMessageEnable" default:"false" apply:"hot" scope:"group"`
	// Accept recalls while brokerPermission forbids writing.
	AllowRecallWhenBrokerNotWriteable bool `conf:"allowRecallWhenBrokerNotWriteable" default:"true" apply:"hot" scope:"group"`
}
