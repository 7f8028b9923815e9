# Writes the settings files of this pod's brokers. The first two arguments are the directories of the release's ConfigMap and of the files.
set -eu
release=$1 directory=$2 ordinal=${POD_NAME##*-}
shift 2
if [ -e "$release/brokers" ] && [ "$ordinal" -ge "$(cat "$release/brokers")" ]; then
  echo "Cannot start $POD_NAME. To add brokers, raise the chart's value \"brokers\" instead of scaling the StatefulSet" >&2
  exit 1
fi
if [ -n "${COMMAND_SETTINGS:-}" ]; then printf '%s\n' "$COMMAND_SETTINGS" > "$directory/command.properties"; fi
# Each broker has five arguments.
while [ $# -gt 0 ]; do
  file=$1 first_id=$2 advertised=$3 external_addresses=$4 settings=$5
  shift 5
  if [ -n "$external_addresses" ]; then
    advertised="$advertised,EXTERNAL://$(echo "$external_addresses," | cut -d , -f $((ordinal + 1)))"
  fi
  printf 'node.id=%s\nadvertised.listeners=%s\n%s\n' $((first_id + ordinal)) "$advertised" "$settings" > "$directory/$file"
done
