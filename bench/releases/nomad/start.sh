# With SYNC_NODE_ID=true, a new server gets its ID from here. Nomad itself writes that file without syncing it.
id=/data/server/node-id
if [ "$SYNC_NODE_ID" = true ] && [ ! -e $id ]; then
  mkdir -p /data/server
  cat /proc/sys/kernel/random/uuid >$id
  sync $id /data/server /data
fi
exec nomad agent -config=/server.hcl
