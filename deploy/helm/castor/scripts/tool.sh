# Gives a tool the TLS settings and the inner user of the brokers. It needs no certificate of its own.
# shellcheck shell=bash
conf=/home/rocketmq/conf/castor.conf
grep -hsE '^(tls\.(enable|client|test)|cluster(Secret|Trust|Auth))' \
  "${TLS_CONFIG_FILE:-/etc/rocketmq/tls.properties}" $conf >/tmp/tls.properties || true
export HOME=/tmp TLS_CONFIG_FILE=/tmp/tls.properties
[ -s $TLS_CONFIG_FILE ] || unset TLS_CONFIG_FILE # The tools refuse an empty file.
inner=$(sed -n 's/\\n/ /g; s/\\\(.\)/\1/g; s/^innerClientAuthenticationCredentials=//p' $conf)
inner=${ROCKETMQ_INNER_CLIENT_AUTHENTICATION_CREDENTIALS:-$inner}
if [ -n "$inner" ] && [ "$0" != console ]; then
  mkdir -p /tmp/conf
  export ROCKETMQ_HOME=/tmp
  case $inner in
    file:*) ln -sf "${inner#file:}" /tmp/conf/tools.yml ;;
    *) printf '%s\n' "$inner" >/tmp/conf/tools.yml ;;
  esac
fi
