# Applies the definitions once each named broker group has a master, so that new topics reach all.
# shellcheck shell=bash
for group; do
  until mqadmin clusterList 2>/dev/null | awk -v group="$group" '$2 == group && $3 == 0' | grep -q .; do
    if ((SECONDS > 600)); then
      echo "$group has no master, so the definitions were not applied."
      exit 1
    fi
    sleep 2
  done
done
cp /tool/definitions/definitions.yaml .
[ ! -d /tool/passwords ] || ln -s /tool/passwords/* .
make_plan() { plan=$(castor apply -cluster "$CLUSTER" -f definitions.yaml -dry-run 2>&1); }
# A cluster whose pods have just started needs a moment.
if ! make_plan; then
  castor status -no-probes -wait 1m >/dev/null 2>&1 || true
  make_plan || { echo "$plan" && exit 1; }
fi

# Prints the changes after which a topic would keep messages for less time. 0 is the brokers' retention.
shortenings() {
  local hours='reserve\.time[^"]*("([0-9]+)" -> )?"([0-9]+)"' line old new
  grep '~ topic' <<<"$plan" | while read -r line; do
    [[ $line =~ $hours ]] || true
    old=${BASH_REMATCH[2]:-0} new=${BASH_REMATCH[3]:-0}
    if ((new < old)) || ((old == 0 && new > 0)) || [[ $line = *'keep.unread "true" ->'* ]]; then echo "$line"; fi
  done
}

if [ -z "$UNCHECKED" ] && shortenings | grep .; then
  echo "The definitions were not applied, because that could delete messages. If you want it, first run:" \
    "kubectl exec -n $CASTOR_NAMESPACE $RELEASE-$1-0 -- castor topic update TOPIC, with -retention or -keep-unread=false"
  exit 1
fi
exec castor apply -cluster "$CLUSTER" -f definitions.yaml -yes
