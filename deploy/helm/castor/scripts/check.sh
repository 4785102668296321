# Asks the cluster whether the change named $0 is safe. SIZES lists the wanted SET=REPLICAS.
# shellcheck shell=bash
runs() { getent hosts "$RELEASE-$1-$2.$RELEASE-$1-pods.$DOMAIN" >/dev/null; }

setting() { sed -nE "s/^$1 *= *//p"; }

# An image without `castor kube` cannot tell when a set may shrink, so then none may.
refusals_of_old_image() {
  local size group key old new
  if timeout 60 castor status 2>&1 | grep -qE 'format level ([6-9]|[1-9][0-9])'; then
    echo "This image is too old for the format level of the stores. Keep the image."
  fi
  for size in $SIZES; do
    if runs "${size%=*}" "${size#*=}"; then
      echo "${size%=*} would lose pods. First upgrade to an image that can check that."
    elif [ "$size" = proxy=0 ] && getent hosts "$RELEASE-proxy.$DOMAIN" >/dev/null; then
      echo "No proxy would stay. First upgrade to an image that can check that."
    fi
  done
  for group in $groups; do
    if [[ " $SIZES" != *" $group="* ]]; then
      echo "$group is not retired. First run: $exec castor group retire $group -yes"
      continue
    fi
    for key in fileReservedTime diskSpaceCleanForciblyRatio; do
      old=$(mqadmin getBrokerConfig -b "$RELEASE-$group.$DOMAIN:10911" 2>/dev/null | setting $key)
      setting $key <"/home/rocketmq/conf/$group" | sed "s/^/$key=/" >/tmp/wanted
      new=$(env -i "$(command -v castor)" broker -p -c /tmp/wanted 2>/dev/null | setting $key)
      if [ -s /tmp/wanted ] && ((new < old)); then
        echo "$group would delete messages sooner. If you want that, first run:" \
          "$exec mqadmin updateBrokerConfig -b $RELEASE-$group:10911 -k $key -v $new"
      fi
    done
  done
}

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

if castor kube check -h >/dev/null 2>&1; then
  castor kube check -exec "$exec" "$@" 2>&1 && exit
elif ! refusals_of_old_image | grep .; then
  echo "This image checks only sizes and retention. The broker groups that answer are:${groups:- none}"
  exit
fi
echo "The $0 is refused, and nothing has changed. To go on at your own risk, $OVERRIDE"
[ "$0" != rollback ] || echo "Helm leaves it pending, which blocks upgrades. Clear it with:" \
  "kubectl delete secret -n $CASTOR_NAMESPACE -l owner=helm,name=$RELEASE,status=pending-rollback"
exit 1
