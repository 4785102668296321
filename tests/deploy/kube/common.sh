# What ./nodes and ./site share.
# shellcheck shell=bash disable=SC2034 # Those scripts use the variables.
nodes="1 2 3 4"
controllers="cpu cpuacct cpuset memory devices freezer blkio pids systemd"

fail() {
  echo "$1" >&2
  exit 1
}

await() {
  for _ in $(seq 240); do
    "$@" >/dev/null 2>&1 && return
    sleep 1
  done
  fail "timed out: $*"
}

make_group() {
  mkdir -p "$1"
  for file in cpuset.cpus cpuset.mems; do [ ! -e "$1/$file" ] || cat "$1/../$file" >"$1/$file"; done
}

# Prints the child of the process whose id is in a file.
child() { ps -o pid= --ppid "$(cat "$1")" | tr -d ' '; }
