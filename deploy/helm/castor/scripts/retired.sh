# Succeeds if every pod of each GROUP=REPLICAS says that it is retired. No answer is no proof.
# shellcheck shell=bash
says_retired() {
  timeout 5 bash -c 'exec 3<>"/dev/tcp/$0/5556" && printf "GET /readyz HTTP/1.0\r\n\r\n" >&3 && cat <&3' "$1" \
    2>/dev/null | grep -q "has been retired"
}

for size; do
  group=${size%=*} replicas=${size#*=}
  for ((ordinal = 0; ordinal == 0 || ordinal < replicas; ordinal++)); do
    pod=$RELEASE-$group-$ordinal
    # A broker restarts once when it has been retired.
    until says_retired "$pod.$RELEASE-$group-pods.$DOMAIN"; do
      if ((SECONDS > 60)); then
        echo "The upgrade is refused, because $pod does not say that it is retired."
        echo "Keep $group in broker.groups until it runs and \`castor group retire $group\` has ended."
        echo "If it has never held a message, first run: kubectl delete -n $CASTOR_NAMESPACE" \
          "statefulset,service,configmap,secret,serviceaccount,pdb -l app.kubernetes.io/instance=$RELEASE,castor/set=$group"
        exit 1
      fi
      sleep 1
    done
  done
  echo "$group is retired, and will be deleted. Its claims stay."
done
