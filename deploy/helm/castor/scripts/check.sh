# Asks the cluster whether the change named $0 is safe. SIZES lists the wanted SET=REPLICAS.
# shellcheck shell=bash
runs() { getent hosts "$RELEASE-$1-$2.$RELEASE-$1-pods${3-.$DOMAIN}" >/dev/null; }

# The override names both ends of a change, so it cannot apply to a later one.
change=change-$(cat /tool/last/* /home/rocketmq/conf/* - <<<"$SIZES" 2>/dev/null | sha256sum | head -c 12)
[ "$SKIP" != "$change" ] || { echo "$SKIP_KEY names this change, so it was not checked." && exit; }
[ -z "$SKIP" ] || echo "$SKIP_KEY names another change, and has no effect."

refuse() {
  echo "$*${*:+ }The $0 is refused, and nothing has changed."
  [ -z "$OVERRIDE" ] || echo "To go on at your own risk, $OVERRIDE"
  [ "$0" = rollback ] || echo "With values in Git, go on at your own risk by adding $SKIP_KEY=$change"
  [ "$0" != rollback ] || echo "Helm leaves it pending, which blocks upgrades. Clear it with:" \
    "kubectl delete secret -n $CASTOR_NAMESPACE -l owner=helm,name=$RELEASE,status=pending-rollback"
  exit 1
}

if ! runs namesrv 0 && runs namesrv 0 ""; then refuse "The pods have no names in $DOMAIN. Correct clusterDomain."; fi

# ENFORCED lists the folders of the chart's own Secrets without which a client or a server would be refused.
for folder in $ENFORCED; do
  for pod in /tool/last/*.pod; do
    if grep -qs '"name":"broker"' "$pod" && ! grep -q "\"name\":\"$folder\"" "$pod"; then
      refuse "This release runs without TLS, a cluster secret or users, and the chart would now require them." \
        "To leave it as it is, set $OPEN_KEY=true." \
        "To close it, follow \"Protecting a running cluster\" in docs/deploy/kubernetes.md."
    fi
  done
done

# Helm itself keeps the claim, and only Helm has an OVERRIDE.
if [ -z "$OVERRIDE" ] && [ -e /tool/last/backup.claim ] && [ ! -e /home/rocketmq/conf/backup.claim ]; then
  refuse "The claim $(cat /tool/last/backup.claim) would leave the release, so kubectl apply --prune would delete" \
    "the backups. To stop making backups, keep backup.schedule and set backup.merge.cronJob.spec.suspend=true."
fi

# SECRETS lists FOLDER=NAME. Argo CD also runs this before the first sync, which may bring them.
for secret in $SECRETS; do
  [ -z "$(ls "/home/rocketmq/${secret%=*}")" ] || continue
  for group in $SIZES; do
    case ${group%=*} in namesrv | controller | proxy) continue ;; esac
    if runs "${group%=*}" 0; then refuse "The Secret ${secret#*=} does not exist. Create it first."; fi
  done
  echo "No broker runs, and the Secret ${secret#*=} does not exist yet, so nothing was compared."
  exit
done

# The chart creates its own Secrets after this check. A cluster that runs with others then refuses this pod.
if [ -d /home/rocketmq/membership ] && [ -z "$(ls /home/rocketmq/membership)" ]; then
  sed -i '/^cluster/d' /tmp/tls.properties
  [ -s /tmp/tls.properties ] || unset TLS_CONFIG_FILE
fi
[ -e /tmp/conf/tools.yml ] || rm -f /tmp/conf/tools.yml

if ! castor kube check -h 2>&1 | grep -q -e -last; then
  refuse "This image is too old for this chart, which needs Castor 0.7.0 or later."
fi

# The printed commands need a broker's pod that runs now, at best of a group that stays.
groups=
for group in $(timeout 20 mqadmin clusterList | awk '!/^#/ { print $2 }' | sort -u); do
  if runs "$group" 0; then groups+=" $group"; fi
done
host=${SIZES%%=*}
for group in $groups; do
  host=$group
  [[ " $SIZES" != *" $group="* ]] || break
done
exec="kubectl exec -n $CASTOR_NAMESPACE $RELEASE-$host-0 --"

set -- -last /tool/last "-verifies=$(grep -c -m1 '^tls.client.trustCertPath=' /tmp/tls.properties)" "$@"
castor kube check -exec "$exec" "$@" 2>&1 || refuse
