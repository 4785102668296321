#!/bin/sh
# Runs a role, named by the first argument or by NODE_ROLE, or else any command.
# Without any of these, it runs a whole server.
set -eu
case ${1:--} in
-*) set -- "${NODE_ROLE:-server}" "$@" ;;
esac
if [ "$*" = "castor server" ]; then
  echo "castor server listens only on the container's own loopback. Give no command to serve published ports." >&2
fi
program=$1
shift
case $program in
server) program=castor && set -- server -container "$@" ;;
nameserver) program=mqnamesrv ;;
broker | controller | proxy) program=mq$program ;;
esac
exec "$program" "$@"
