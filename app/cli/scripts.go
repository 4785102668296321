package cli

import (
	"context"
	"fmt"
	"strings"
)

// CompleteWord is the first argument with which a completion script calls the program. The words
// up to the cursor follow. The program prints one candidate on each line, with its description
// after a tab. The exit code 1 tells the shell to complete files.
const CompleteWord = "__complete"

// PrintCompletion answers a completion script, and returns the exit code.
func (c *Command) PrintCompletion(ctx context.Context, env Env, words []string) int {
	candidates, ok := c.Complete(ctx, words, env.LookUp)
	var b strings.Builder
	for _, candidate := range candidates {
		fmt.Fprintf(&b, "%s\t%s\n", candidate.Word, candidate.Brief)
	}
	if env.Print(b.String()) != nil || !ok {
		return 1
	}
	return 0
}

// Scripts holds the completion script of each shell. They know no command, so they stay valid
// after an upgrade.
var Scripts = map[string]string{
	"bash": `# Completion of castor and mqadmin for bash.
_castor() {
	local -a words
	local line=${COMP_LINE:0:COMP_POINT} found word
	COMPREPLY=()
	read -ra words <<<"$line" # COMP_WORDS would split an address at its colon.
	[[ $line != *[[:space:]] ]] || words+=("")
	if ! found=$("${words[0]/#\~\//$HOME/}" __complete "${words[@]:1}" 2>/dev/null); then
		compopt -o default 2>/dev/null
		return 0
	fi
	while IFS=$'\t' read -r word _; do
		[[ -z $word ]] || COMPREPLY+=("${word//|/\\|}")
	done <<<"$found"
}
complete -F _castor castor mqadmin
`,
	"zsh": `#compdef castor mqadmin
# Completion of castor and mqadmin for zsh.
_castor() {
	local -a candidates
	local found line
	if ! found=$("${words[1]/#\~\//$HOME/}" __complete "${(@)words[2,CURRENT]}" 2>/dev/null); then
		_files
		return
	fi
	for line in ${(f)found}; do
		candidates+=("${${line%$'\t'}/$'\t'/:}")
	done
	_describe candidate candidates
}
if [[ $funcstack[1] == _castor ]]; then # The file is in fpath.
	_castor
else
	compdef _castor castor mqadmin
fi
`,
	"fish": `# Completion of castor and mqadmin for fish.
function __castor_complete
	set -l words (commandline -opc)
	set -l current (commandline -ct)
	set -l program (string replace -r '^~/' "$HOME/" -- $words[1])
	set -e words[1]
	$program __complete $words "$current" 2>/dev/null; or __fish_complete_path "$current"
end
for program in castor mqadmin
	complete -c $program -e
	complete -c $program -f -a '(__castor_complete)'
end
`,
}
