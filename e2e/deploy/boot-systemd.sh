#!/bin/sh
# boot-systemd.sh FOLDER CGROUP, as process 1 of new mount, PID, network, IPC and UTS namespaces.
# Boots systemd on a copy-on-write view of this machine, with no unit but the journal. FOLDER is visible as /run/host-files.
set -eu
folder=$1
echo 0 > "$2/cgroup.procs"
layers=$folder/layers
root=$layers/root
mkdir "$layers"
mount -t tmpfs tmpfs "$layers"
mkdir -m 0755 "$layers/upper" "$layers/work" "$root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$layers/upper,workdir=$layers/work" "$root"

# The kernel's settings and devices are shared with the machine, so systemd must not reach them.
mount -t proc proc "$root/proc"
mount --bind -o ro "$root/proc/sys" "$root/proc/sys"
mount -t sysfs -o ro sysfs "$root/sys"
mount -t tmpfs -o mode=0755 tmpfs "$root/dev"
for device in null zero full random urandom tty; do cp -a "/dev/$device" "$root/dev/"; done
mkdir "$root/dev/pts" "$root/dev/shm"
mount -t devpts -o newinstance,ptmxmode=0666 devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"
mount -t tmpfs -o mode=0755 tmpfs "$root/run"
mkdir "$root/run/host-files"
mount --bind -o ro "$folder" "$root/run/host-files"

units=$root/etc/systemd/system
rm -rf "$units" "$root"/lib/systemd/system/*.wants "$root"/lib/systemd/system-generators "$root/usr/sbin/policy-rc.d"
mkdir "$units"
printf '[Unit]\nDefaultDependencies=no\nWants=systemd-journald.service\nAfter=systemd-journald.service\n' > "$units/sysinit.target"
printf '[Unit]\nRequires=sysinit.target\nAfter=sysinit.target\n' > "$units/basic.target"
for unit in systemd-tmpfiles-setup.service systemd-journald-audit.socket systemd-remount-fs.service; do
  ln -s /dev/null "$units/$unit"
done
printf '[Journal]\nReadKMsg=no\nAudit=no\n' > "$root/etc/systemd/journald.conf"

cd "$root"
mkdir old-root
pivot_root . old-root
umount -l /old-root
exec unshare --cgroup sh -c 'mount -t cgroup2 cgroup2 /sys/fs/cgroup &&
  exec setpriv --bounding-set=-sys_boot,-sys_module,-sys_time,-sys_rawio,-syslog,-audit_control \
    env -i container=test /lib/systemd/systemd --unit=basic.target'
