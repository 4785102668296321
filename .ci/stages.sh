# The functions with which .ci/run and .ci/search declare, select, run and report their stages.
# The folder $out keeps the last output of each stage, and times.tsv with the results and seconds of the last run.
# shellcheck shell=bash
: "${out:?}" "${stage_limit_seconds:?}"

export CASTOR_TOOLS=${CASTOR_TOOLS:-$HOME/.cache/castor-tools}
export PATH="$CASTOR_TOOLS/bin:$PATH:/usr/sbin"
export CGO_ENABLED=0 GOFLAGS="-buildvcs=false -trimpath"
# The caller's variables must not select other tests. make passes those of its command line on in MAKEFLAGS.
unset MAKEFLAGS MFLAGS MAKEOVERRIDES GNUMAKEFLAGS
unset SEED SEEDS SCHEDULE REPEAT ATTEMPTS BASE_OVERLAY FAULTS PKGS LONG PEER JOBS VERSION LINT_SINCE
export CASTOR_BIN=$PWD/bin

# A command exits with this code if something outside the project keeps it from checking anything.
unchecked=77

prerequisites=() stages=() selected=() idle_steps=()
declare -A commands is_idle results wall_seconds

refuse() {
  echo "$0: $1" >&2
  exit 2
}

# prerequisite NAME COMMAND... declares a step that runs whatever is selected. Its failure ends the run.
prerequisite() {
  prerequisites+=("$1")
  commands[$1]=$(printf '%q ' "${@:2}")
}

# stage NAME COMMAND... declares a step that runs if it is selected. It may rely only on the prerequisites.
stage() {
  stages+=("$1")
  commands[$1]=$(printf '%q ' "${@:2}")
}

# offline_stage is a stage with a loopback interface of its own, on which no other program takes a port.
offline_stage() {
  stage "$1" unshare --net sh -c 'ip link set lo up && exec "$@"' sh "${@:2}"
}

# idle_stage is a stage without real timeouts. The gate runs it beside the next ordinary stage, and it gets only the
# processor time that this leaves. Linux may weigh each session as a whole, so its session gets the least weight too.
idle_stage() {
  is_idle[$1]=1
  stage "$1" sh -c '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec chrt --idle 0 "$@"' sh "${@:2}"
}

# select_stages NAME... selects the stages that have one of these names, whole or before a dot, or else all stages.
select_stages() {
  local name
  for name; do
    [[ " ${stages[*]} " == *" $name"[\ .]* ]] || refuse "there is no stage $name; --list names them"
  done
  for name in "${stages[@]}"; do
    if [[ $# = 0 || " $* " == *" $name "* || " $* " == *" ${name%%.*} "* ]]; then
      selected+=("$name")
    fi
  done
}

# prepare takes the output folder for this run, and runs the prerequisites.
prepare() {
  local name
  mkdir -p "$out"
  exec 9>"$out/lock"
  flock --nonblock 9 || refuse "another run uses $out"
  rm -f "$out"/*.pid
  # Each step has a session of its own, which a signal to this script does not reach.
  trap 'end_processes "$out"/*.pid; exit 130' INT TERM HUP
  printf 'stage\tresult\twall\tcpu\n' >"$out/times.tsv"
  for name in "${prerequisites[@]}"; do
    step "$name"
    [ "${results[$name]}" = ok ] || { report; exit 1; }
  done
}

# end_processes PID_FILE... ends what is left of some steps. They get some time to stop their own servers.
end_processes() {
  local session deadline=$((SECONDS + 30))
  session=$(cat "$@" 2>/dev/null | paste -sd ,) && pkill -TERM --session "$session" || return 0
  while ((SECONDS < deadline)) && pgrep --session "$session" --runstates D,R,S,T >/dev/null; do
    sleep 0.2
  done
  pkill -KILL --session "$session" || true
}

# step NAME [SECONDS [LIMIT]] runs a step, prints its output and records its result. A step that outlasts its limit,
# by default $stage_limit_seconds, has failed. One that outlasts a shorter time that it was given is unfinished.
step() {
  local name=$1 given=${2:-$stage_limit_seconds} limit=${3:-$stage_limit_seconds}
  local code=0 result=FAILED wall user system TIMEFORMAT='%0R %0U %0S'
  echo "==== $name: started at $SECONDS s"
  (
    time {
      env --default-signal=INT,QUIT setsid timeout --verbose --kill-after 30s $((given < limit ? given : limit)) \
        bash -c "exec ${commands[$name]}" </dev/null >"$out/$name.log" 2>&1 &
      echo $! >"$out/$name.pid"
      wait $!
    }
  ) 2>"$out/$name.time" 9>&- &
  wait $! || code=$?
  read -r wall user system < <(tail -n 1 "$out/$name.time")
  end_processes "$out/$name.pid"
  rm "$out/$name.pid" "$out/$name.time"
  if ((code == 0)); then
    result=ok
  elif ((code == unchecked)); then
    result=UNCHECKED
  elif ((wall >= given && given < limit)) && ! failures_in "$name" >/dev/null; then
    result=UNFINISHED
  fi
  results[$name]=$result wall_seconds[$name]=$wall
  printf '%s\t%s\t%d\t%d\n' "$name" "$result" "$wall" $((user + system)) >>"$out/times.tsv"
  cat "$out/$name.log"
  printf '==== %s: %s in %d s\n\n' "$name" "$result" "${wall_seconds[$name]}"
}

# failures_in NAME prints the failures in a step's output, except those that stopping it has caused.
failures_in() {
  grep -aE -A 5 -m 20 '^ *(--- )?(FAIL|ERROR)|^panic:|DATA RACE' <(sed '/timeout: sending signal/q' "$out/$1.log")
}

stages_with() { awk -v result="$1" '$2 == result { print $1 }' "$out/times.tsv"; }

# report repeats the failures and prints the table of times. It fails if a step has failed.
report() {
  local name failed
  failed=$(stages_with FAILED)
  for name in $failed; do
    printf '\n==== %s FAILED; all its output is in %s\n' "$name" "$out/$name.log"
    failures_in "$name" || true
    echo ...
    tail -n 20 "$out/$name.log"
  done
  echo
  awk '{ printf "%-18s %-10s %6s %6s\n", $1, $2, $3, $4; cpu += $4 }
    END { printf "%-18s %-10s %6d %6d\n\n", "all", "", seconds, cpu }' seconds="$SECONDS" "$out/times.tsv"
  for name in $(stages_with UNCHECKED); do
    echo "$name has checked nothing: $(tail -n 1 "$out/$name.log")"
  done
  [ -z "$failed" ] || { echo "FAILED in $SECONDS s: ${failed//$'\n'/ }"; return 1; }
}

await_idle_steps() {
  local pid
  for pid in "${idle_steps[@]}"; do
    wait "$pid"
  done
  idle_steps=()
}

# gate ARGUMENT... runs the selected stages in the order of their declaration, or lists all with --list.
gate() {
  local name
  [ "$*" != --list ] || { printf '%s\n' "${stages[@]}"; return; }
  select_stages "$@"
  prepare
  for name in "${selected[@]}"; do
    if [ -n "${is_idle[$name]:-}" ]; then
      step "$name" &
      idle_steps+=($!)
    else
      step "$name"
      await_idle_steps
    fi
  done
  await_idle_steps
  report
  echo "passed in $SECONDS s"
}
