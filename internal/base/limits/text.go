package limits

// The cost of a kind includes names of ordinary length. Clients choose their names, so a thing with
// longer ones is also charged for the rest of its text.

// textCopies is how often that rest is charged. A checkpoint or a second table holds another copy, and the
// heap keeps the garbage of both for a while.
const textCopies = 4

// Excess returns the bytes that are charged for a thing's text beside the flat cost of the thing,
// which includes usualBytes of text.
func Excess(textBytes, usualBytes int) int64 { return textCopies * int64(max(0, textBytes-usualBytes)) }

// Units returns how many things of the kind take at least so many bytes.
func (k Kind) Units(bytes int64) int64 { return (bytes + k.Cost - 1) / k.Cost }

// ExcessOfRow is Excess for a row about a consumer group and a topic, such as an offset or a lock.
func ExcessOfRow(textBytes int) int64 {
	const usualBytes = 256
	return Excess(textBytes, usualBytes)
}
