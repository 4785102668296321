# The functions with which .ci/search remembers its stages, and goes on with the stalest ones.
# Each stage that has run adds a line to $out/history.tsv: its name, result, commit, seed, seconds, date and command.
# shellcheck shell=bash
: "${seed:?}"
source .ci/stages.sh

history=$out/history.tsv
declare -A passed_commit passed_seed passed_date last_commit last_result last_line passed_seconds needed_seconds

# current_commit prints the commit of the tree, with "+dirty" if the tree differs from it.
current_commit() {
  local changes
  changes=$(git --no-optional-locks status --porcelain --untracked-files=normal)
  echo "$(git rev-parse --short=12 HEAD)${changes:++dirty}"
}

read_history() {
  local name result commit seed seconds date line=0
  [ -f "$history" ] || return 0
  while IFS=$'\t' read -r name result commit seed seconds date _ || [ -n "$name" ]; do
    line=$((line + 1))
    [[ $seconds =~ ^(0|[1-9][0-9]*)$ && -n $date ]] || refuse "line $line of $history is damaged; delete that line"
    last_line[$name]=$line
    [ "$result" = UNFINISHED ] || last_commit[$name]=$commit
    [[ ${last_result[$name]:-} = FAILED && $result != ok ]] || last_result[$name]=$result # Only a pass ends a failure.
    case $result in
      ok)
        passed_commit[$name]=$commit passed_seed[$name]=$seed passed_date[$name]=$date
        passed_seconds[$name]=$seconds needed_seconds[$name]=$seconds
        ;;
      UNFINISHED) needed_seconds[$name]=$((seconds + 1)) ;;
    esac
  done <"$history"
}

# distance NAME prints the number of commits between the tree and a stage's last pass. Changes that were not
# committed count as one. It prints nothing if the stage has never passed, or at a commit that this clone lacks.
distance() {
  local commit=${passed_commit[$1]:-} count
  if [ -n "$commit" ] && count=$(git rev-list --count "${commit%+dirty}...HEAD" -- 2>/dev/null); then
    [[ $commit$tree != *+dirty* ]] || count=$((count + 1))
    echo "$count"
  fi
}

# stalest_first NAME... sorts stages by their distance, and then by their last run. Those that have had a verdict on
# this tree come last, so that a stage that keeps failing cannot use up every budget.
stalest_first() {
  local name is_judged count
  for name; do
    is_judged=0 count=$(distance "$name")
    [[ ${last_commit[$name]:-} != "$tree" ]] || is_judged=1
    echo "$is_judged ${count:-inf} ${last_line[$name]:-0} $name"
  done | sort --stable -k 1,1n -k 2,2gr -k 3,3n | cut -d ' ' -f 4
}

print_history() {
  local name count current=0 format='%-18s %-11s %-18s %8s %10s %-20s %7s\n'
  # shellcheck disable=SC2059 # The format is a constant.
  row() { printf "$format" "$@"; }
  row stage 'last result' 'last passed at' distance seed date seconds
  for name in $(stalest_first "${stages[@]}"); do
    count=$(distance "$name")
    row "$name" "${last_result[$name]:--}" "${passed_commit[$name]:-never}" "${count:--}" \
      "${passed_seed[$name]:--}" "${passed_date[$name]:--}" "${needed_seconds[$name]:--}"
    [[ $count != 0 || ${last_result[$name]} = FAILED ]] || current=$((current + 1))
  done
  echo "$current of ${#stages[@]} stages have passed at $tree."
}

# search BUDGET_SECONDS ARGUMENT... runs the selected stages, stalest first, or prints their history with --list.
# Unless the budget is 0, it leaves out a stage that has needed more time than is left, and ends one that runs out of it.
search() {
  local budget=$1 name left limit left_out=()
  shift
  tree=$(current_commit)
  read_history
  [ "$*" != --list ] || { print_history; return; }
  select_stages "$@"
  echo "SEED=$seed repeats the draws of this run."
  prepare
  for name in $(stalest_first "${selected[@]}"); do
    left=$((budget > 0 ? budget - SECONDS : stage_limit_seconds))
    if ((budget > 0 && left <= ${needed_seconds[$name]:-0})); then
      echo "==== $name: left out, because it does not fit into the remaining $((left > 0 ? left : 0)) s"
      left_out+=("$name")
      continue
    fi
    # Otherwise a stage that hangs would only ever be unfinished. The margin allows for empty caches.
    limit=$((5 * ${passed_seconds[$name]:-$stage_limit_seconds} + ${hang_margin_seconds:-1800}))
    step "$name" "$left" $((budget > 0 && limit < stage_limit_seconds ? limit : stage_limit_seconds))
    [ "${results[$name]}" != FAILED ] || cp "$out/$name.log" "$out/$name.failed-$seed.log"
    # After an edit or a commit, the binary and the source no longer belong to one commit.
    [ "$(current_commit)" = "$tree" ] || tree=${tree%+dirty}+dirty
    printf '%s\t%s\t%s\t%s\t%d\t%s\t%s\n' "$name" "${results[$name]}" "$tree" "$seed" "${wall_seconds[$name]}" \
      "$(date -u +%FT%TZ)" "${commands[$name]}" >>"$history"
  done
  read_history
  print_history
  [ ${#left_out[@]} = 0 ] || echo "These need a larger budget or another run: ${left_out[*]}"
  report
  local passed=$(($(stages_with ok | wc -l) - ${#prerequisites[@]}))
  echo "$passed of ${#selected[@]} selected stages passed in $SECONDS s, and none failed"
}
