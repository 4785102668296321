# Backs up each named broker group into FOLDER. Only a verified backup displaces those beyond KEEP.
# shellcheck shell=bash
failed=0
for group; do
  mkdir -p "$FOLDER/$RELEASE-$group"
  cd "$FOLDER/$RELEASE-$group" || exit
  find . -name '*.unverified*' -mmin +720 -delete # A killed run leaves these.
  name=$(date -u +%Y%m%dT%H%M%SZ)
  if castor backup -g "$group" -o "$name.unverified" && castor restore -check -i "$name.unverified"; then
    mv "$name.unverified" "$name.backup"
    printf '%s\n' [0-9]*T*Z.backup | grep -vxF "$name.backup" | sort -r | tail -n "+$KEEP" | xargs -r -d '\n' rm -v
    ls "$PWD"/*.backup
  else
    rm -f "$name.unverified"
    failed=1
  fi
done
exit $failed
