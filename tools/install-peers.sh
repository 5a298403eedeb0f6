#!/usr/bin/env bash
# Unpacks the programs that tests and benchmarks compare Muninn with: Prometheus and promtool 3.5, and VictoriaMetrics.
# They come from Debian testing or unstable and go to ~/.cache/muninn/peers/bin, where e2e/harness/requirements.ts looks first.
# Needs Debian's apt but not root, and changes nothing else on the system.
set -euo pipefail

reference=3.5
bin=${XDG_CACHE_HOME:-$HOME/.cache}/muninn/peers/bin

is_reference() {
  [[ $("$bin/$1" --version 2>&1) == *"version $reference."* ]]
}

is_complete() {
  is_reference prometheus && is_reference promtool && "$bin/victoria-metrics" --version > /dev/null 2>&1
}

if is_complete; then
  echo "already in $bin"
  exit
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
cd "$work"
mkdir -p lists/partial cache/archives/partial
options=(-o "Dir::Etc::sourcelist=$work/sources.list" -o Dir::Etc::sourceparts=/dev/null -o "Dir::State::lists=$work/lists"
  -o Dir::State::status=/dev/null -o "Dir::Cache=$work/cache" -o Acquire::Languages=none -o Acquire::Retries=3 -o "APT::Sandbox::User=$(id -un)")
mirror=${DEBIAN_MIRROR:-http://deb.debian.org/debian}
keyring=/usr/share/keyrings/debian-archive-keyring.gpg

use_suites() {
  local suite
  for suite in "$@"; do echo "deb [signed-by=$keyring] $mirror $suite main"; done > sources.list
  apt-get -qq "${options[@]}" update
}

# The installed keyring may be too old for unstable. The current one is verified by it.
use_suites "$(. /etc/os-release && echo "$VERSION_CODENAME")"
apt-get -qq "${options[@]}" download debian-archive-keyring
dpkg -x debian-archive-keyring_*.deb keys
keyring=$work/keys$keyring

use_suites testing unstable
version=$(apt-cache "${options[@]}" madison promtool | awk -v prefix="$reference." 'index($3, prefix) == 1 && !found++ { print $3 }')
if [ -z "$version" ]; then
  echo "error: Debian testing and unstable no longer have Prometheus $reference." >&2
  echo "Put prometheus and promtool of a $reference release (https://prometheus.io/download/) and victoria-metrics into $bin." >&2
  exit 1
fi
apt-get -qq "${options[@]}" download "prometheus=$version" "promtool=$version" victoria-metrics
mkdir -p "$bin"
for program in prometheus promtool victoria-metrics; do
  dpkg -x "$program"_*.deb root
  mv -f "root/usr/bin/$program" "$bin/"
done
dpkg-deb -f victoria-metrics_*.deb Version > "$bin/victoria-metrics.version"

if ! is_complete; then
  echo "error: the programs in $bin do not run on this system, or are not Prometheus $reference" >&2
  exit 1
fi
echo "Prometheus $version and VictoriaMetrics are in $bin"
