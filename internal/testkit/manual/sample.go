package manual

import (
	"fmt"
	"regexp"
	"strings"
)

// Step is a code block, together with the sample of its output if the next block is one.
type Step struct{ Commands, Sample string }

var (
	sampleFence = regexp.MustCompile("^ *```(text|console)?\n")
	// varying matches a time, an id, or a number with its unit of size.
	varying = regexp.MustCompile(
		`\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-][\d:]+)|\b[[:xdigit:]]{8,}\b|<?\d+(\.\d+)*( ([KMGT]i)?B\b)?`)
)

// Steps returns the code blocks of a page, except its pictures. A fenced block of plain text is a
// sample. One that follows no commands becomes a step without commands.
func Steps(text string) (steps []Step) {
	for _, m := range codeBlock.FindAllStringSubmatch(text, -1) {
		switch last := len(steps) - 1; {
		case strings.HasPrefix(m[0], "```mermaid"):
		case !sampleFence.MatchString(m[0]):
			steps = append(steps, Step{Commands: m[1] + m[2]})
		case last >= 0 && steps[last].Sample == "":
			steps[last].Sample = m[1]
		default:
			steps = append(steps, Step{Sample: m[1]})
		}
	}
	return steps
}

// Match returns an error unless a sample is empty or shows the whole output. Numbers, sizes, times,
// ids, spacing and empty lines may differ.
func Match(sample, output string) error {
	if sample == "" || normalize(sample) == normalize(output) {
		return nil
	}
	return fmt.Errorf("the page shows\n%s\nbut the commands print\n%s", sample, output)
}

// normalize removes what may differ, and puts a newline before each line.
func normalize(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 {
			b.WriteString("\n" + varying.ReplaceAllString(strings.Join(words, " "), "0"))
		}
	}
	return b.String()
}
