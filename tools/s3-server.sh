#!/usr/bin/env bash
# A real S3 server on this machine: one node of Ceph with its object gateway, which keeps everything in memory. For tests, and for trying Muninn with a bucket.
#
#   tools/s3-server.sh DIRECTORY PORT      http://127.0.0.1:PORT, access key AK, secret SK, region "default", keys for SSE-KMS: key-1 and key-2
#
# DIRECTORY is made anew. PORT+1 and PORT+2 are used too; ports below 32768 cannot be taken by an outgoing connection meanwhile.
# It stops when its standard input ends or on SIGTERM. Needs Debian's radosgw ceph-mon ceph-osd ceph-mgr ceph-common; takes about 15 seconds and 500 MB.
set -euo pipefail

directory=$(realpath -m "${1:?usage: $0 DIRECTORY PORT}")
port=${2:?usage: $0 DIRECTORY PORT}
monitor="[v2:127.0.0.1:$((port + 1)),v1:127.0.0.1:$((port + 2))]"
cluster=$(cat /proc/sys/kernel/random/uuid)
keys=$directory/keyring
kms_keys="key-1=$(head -c 32 /dev/urandom | base64) key-2=$(head -c 32 /dev/urandom | base64)"
export CEPH_CONF=$directory/ceph.conf

children=()
stop() {
  trap - EXIT TERM INT
  # Nothing of it is kept: no time is spent on a clean end.
  [ ${#children[@]} -eq 0 ] || kill -KILL "${children[@]}" 2> /dev/null || true
  wait 2> /dev/null
  rm -rf "$directory"
  exit "${1:-0}"
}
trap 'stop $?' EXIT
trap 'stop 0' TERM INT

fail() {
  echo "error: $1; the last lines of its logs:" >&2
  tail -n 5 "$directory"/log/* >&2 || true
  exit 1
}

# Runs a daemon as a child, in the foreground of its own log.
daemon() {
  "$@" -f >> "$directory/log/$1" 2>&1 < /dev/null &
  children+=($!)
}

rm -rf "$directory"
mkdir -p "$directory"/{mon,osd,mgr,log}
cat > "$CEPH_CONF" << END
[global]
fsid = $cluster
mon host = $monitor
mon initial members = a
public network = 127.0.0.0/8
auth allow insecure global id reclaim = false
osd pool default size = 1
osd pool default min size = 1
osd pool default pg num = 8
osd pool default pgp num = 8
osd pool default pg autoscale mode = off
osd crush chooseleaf type = 0
mon allow pool size one = true
mon data avail crit = 1
osd objectstore = memstore
memstore device bytes = 4294967296
run dir = $directory
log file = $directory/log/\$name.log
admin socket = $directory/\$name.asok
keyring = $keys
ms bind ipv6 = false
rgw frontends = beast endpoint=127.0.0.1:$port
rgw dns name = localhost
rgw crypt require ssl = false
rgw crypt s3 kms backend = testing
rgw crypt s3 kms encryption keys = $kms_keys
[mon]
mon data = $directory/mon
[osd]
osd data = $directory/osd
[mgr]
mgr data = $directory/mgr
END

ceph-authtool "$keys" --create-keyring --gen-key -n mon. --cap mon 'allow *' > /dev/null
for name in client.admin client.rgw osd.0 mgr.x; do
  ceph-authtool "$keys" --gen-key -n "$name" --cap mon 'allow *' --cap osd 'allow *' --cap mgr 'allow *'
done
monmaptool --create --fsid "$cluster" --addv a "$monitor" "$directory/monmap" > /dev/null
ceph-mon --mkfs -i a --monmap "$directory/monmap" --keyring "$keys"
daemon ceph-mon -i a
daemon ceph-mgr -i x
osd=$(cat /proc/sys/kernel/random/uuid)
ceph --connect-timeout 60 osd new "$osd" > /dev/null || fail "the monitor does not answer"
ceph-osd -i 0 --mkfs --osd-uuid "$osd" >> "$directory/log/mkfs" 2>&1 || fail "no storage could be made"
daemon ceph-osd -i 0
daemon radosgw -n client.rgw

until (exec 3<> "/dev/tcp/127.0.0.1/$port") 2> /dev/null; do
  kill -0 "${children[@]}" 2> /dev/null || fail "a part of the server has ended"
  [ "$SECONDS" -lt 120 ] || fail "no answer on port $port after 120 s"
  sleep 0.2
done
radosgw-admin user create --uid=test --display-name=test --access-key=AK --secret-key=SK > /dev/null
echo "S3 up on http://127.0.0.1:$port, access key AK, secret SK"
# In the background, because bash handles no signal while a command runs in front.
exec 4<&0
cat <&4 > /dev/null &
children+=($!)
wait $!
