# Creates the Secrets that the arguments name, unless they exist.
# shellcheck shell=bash
if castor kube secrets -h 2>&1 | grep -q -e -membership; then
  exec castor kube secrets "$@"
elif [[ $# = 1 && $1 = -key=* ]]; then
  echo "This image needs no key. A later one will create it."
else
  echo "This image is too old to create Secrets. Name yours in tlsSecret, clusterSecret and usersSecret."
  exit 1
fi
