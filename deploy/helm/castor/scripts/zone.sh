# Writes the node's zone into the store, once. The controllers refuse a replica that changes its zone.
# shellcheck shell=sh
if ! castor kube zone -h >/dev/null 2>&1; then
  echo "this image cannot read the zone of its node"
elif [ ! -s .zone ]; then
  zone=$(castor kube zone -label "$LABEL")
  printf %s "$zone" >.zone
elif zone=$(castor kube zone -label "$LABEL") && [ "$zone" != "$(cat .zone)" ]; then
  echo "this replica still counts for the zone $(cat .zone), although its node is in the zone $zone"
fi
