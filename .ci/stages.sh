# The functions with which .ci/run and .ci/search select, run and report their stages.
# The folder out/ci or out/search keeps the output of each stage, and times.tsv with its result and its seconds.
# shellcheck shell=bash
for name; do
  awk '$1 ~ /^(offline_)?stage$/ { print $2; sub(/\..*/, "", $2); print $2 }' "$script" | grep -Fx -- "$name" >/dev/null ||
    { echo "$script has no stage $name" >&2; exit 2; }
done
selected=" $* "
rm -rf "$out"
mkdir -p "$out"
printf 'stage\tresult\twall\tcpu\n' >"$out/times.tsv"

export CASTOR_TOOLS=${CASTOR_TOOLS:-$HOME/.cache/castor-tools}
export PATH="$CASTOR_TOOLS/bin:$PATH:/usr/sbin"
export CGO_ENABLED=0 GOFLAGS="-buildvcs=false -trimpath"
# The caller's variables must not select other tests. make passes those of its command line on in MAKEFLAGS.
unset MAKEFLAGS MFLAGS MAKEOVERRIDES GNUMAKEFLAGS
unset SEED SEEDS SCHEDULE REPEAT ATTEMPTS BASE_OVERLAY FAULTS PKGS LONG PEER JOBS VERSION
export CASTOR_BIN=$PWD/bin

# Each stage has a session of its own, which a signal to this script does not reach.
trap 'kill -- "-$(cat "$out/pid")" 2>/dev/null; exit 130' INT TERM HUP

# A command exits with this code if something outside the project keeps it from checking anything.
unchecked=77

# step NAME COMMAND... runs a command for at most $stage_limit, prints its output and records its result.
step() {
  local name=$1 code=0 result=ok wall user system TIMEFORMAT='%0R %0U %0S'
  shift
  echo "==== $name: started at $SECONDS s"
  (
    time {
      env --default-signal=INT,QUIT setsid timeout --verbose --kill-after 30s "$stage_limit" "$@" \
        </dev/null >"$out/$name.log" 2>&1 &
      echo $! >"$out/pid"
      wait $!
    }
  ) 2>"$out/time" &
  wait $! || code=$?
  read -r wall user system < <(tail -n 1 "$out/time")
  rm "$out/pid" "$out/time"
  case $code in
    0) ;;
    "$unchecked") result=UNCHECKED ;;
    *) result=FAILED ;;
  esac
  printf '%s\t%s\t%d\t%d\n' "$name" "$result" "$wall" $((user + system)) >>"$out/times.tsv"
  cat "$out/$name.log"
  printf '==== %s: %s in %d s\n\n' "$name" "$result" "$wall"
}

# prerequisite NAME COMMAND... is a step that runs whatever is selected. Its failure ends the run.
prerequisite() {
  step "$@"
  [ -z "$(stages_with FAILED)" ] || report
}

# stage NAME COMMAND... is a step that runs if NAME, or its part before a dot, is selected.
stage() {
  if [[ $selected == "  " || $selected == *" $1 "* || $selected == *" ${1%%.*} "* ]]; then
    step "$@"
  fi
}

# offline_stage is a stage with a loopback interface of its own, on which no other program takes a port.
offline_stage() {
  stage "$1" unshare --net sh -c 'ip link set lo up && exec "$@"' sh "${@:2}"
}

stages_with() { awk -v result="$1" '$2 == result { print $1 }' "$out/times.tsv"; }

# report repeats the failures, prints the table of times and ends the run.
report() {
  local name failed
  failed=$(stages_with FAILED)
  for name in $failed; do
    printf '\n==== %s FAILED; all its output is in %s\n' "$name" "$out/$name.log"
    grep -aE -A 5 -m 20 '^ *(--- )?(FAIL|ERROR)|^panic:|DATA RACE' "$out/$name.log" || true
    echo ...
    tail -n 20 "$out/$name.log"
  done
  echo
  awk '{ printf "%-18s %-9s %6s %6s\n", $1, $2, $3, $4; cpu += $4 }
    END { printf "%-18s %-9s %6d %6d\n\n", "all", "", seconds, cpu }' seconds="$SECONDS" "$out/times.tsv"
  for name in $(stages_with UNCHECKED); do
    echo "$name has checked nothing: $(tail -n 1 "$out/$name.log")"
  done
  if [ -n "$failed" ]; then
    echo "FAILED in $SECONDS s: ${failed//$'\n'/ }"
    exit 1
  fi
  echo "passed in $SECONDS s"
  exit 0
}
