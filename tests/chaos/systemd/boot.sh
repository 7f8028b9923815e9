#!/bin/bash
# boot.sh DIRECTORY NAME SHARED
# Becomes the systemd of one machine. machine.ts starts it as process 1 of new namespaces. The machine sees the programs of this one through
# overlays in memory, and none of its units. It can write only to DIRECTORY/log and to the directory SHARED, at /mnt.
set -eu
[ $$ = 1 ]
mount -t tmpfs -o mode=755 tmpfs "$1/root"
cd "$1/root"
mkdir -p proc sys dev run root mnt old backup var/{log,cache/apt/archives/partial,lib/apt/lists/partial}
mkdir -m 1777 tmp var/tmp
for name in bin sbin lib lib64; do ln -s usr/$name $name; done
ln -s ../run var/run
for path in usr etc var/lib/dpkg; do
  mkdir -p $path .layers/$path/{upper,work}
  mount -t overlay -o lowerdir=/$path,upperdir=.layers/$path/upper,workdir=.layers/$path/work overlay $path
done
mount --bind "$1/log" var/log
mount --bind "$3" mnt
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
# Brokers recognize a machine by its boot id.
cat /proc/sys/kernel/random/uuid > .boot_id
mount --bind .boot_id proc/sys/kernel/random/boot_id
for path in dev run usr/lib/systemd/system{,-generators} etc/systemd/system; do mount -t tmpfs -o mode=755 tmpfs $path; done
cp -a /dev/{null,zero,random,urandom} dev/
mkdir -m 1777 dev/shm
cp /lib/systemd/system/etcd.service usr/lib/systemd/system/
cp --remove-destination /etc/hosts etc/hosts
pivot_root . old
umount -l /old
mount --make-rshared /

rm -rf /usr/sbin/policy-rc.d /etc/machine-id /etc/hostname /etc/ottla /usr/local/bin/ottla
tr -d - < /.boot_id > /etc/machine-id
echo "$2" > /etc/hostname
# The operator is root already.
printf '#!/bin/sh\nexec "$@"\n' > /usr/local/sbin/sudo
chmod +x /usr/local/sbin/sudo
mkdir -p /var/log/apt /etc/systemd/system/service.d
install -d -o etcd -g etcd /var/lib/etcd
cd /etc/systemd/system
for target in sysinit basic multi-user; do printf '[Unit]\nDefaultDependencies=no\n' > $target.target; done
printf '[Service]\nStandardOutput=append:/var/log/%%N.log\n' > service.d/log.conf
echo booting
exec env -i container=test setpriv --bounding-set -sys_time,-sys_module,-sys_boot /lib/systemd/systemd --unit=multi-user.target
