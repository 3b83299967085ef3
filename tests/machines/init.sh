#!/busybox sh
# shellcheck shell=sh disable=SC2154 # the kernel's command line sets name, address and manager
# The first process of a guest, in its initial RAM disk. It prepares the root disk, and starts sshd or systemd there.
set -e
/busybox mkdir -p /bin /dev /new
/busybox --install -s /bin
for module in /*.ko; do
    insmod "$module"
done
mount -t devtmpfs none /dev
mount -t ext4 -o noatime /dev/vda /new
hostname "$name"
ip link set lo up
ip address add "$address/24" brd + dev eth0
ip link set eth0 up

if [ ! -d /new/home/alice ]; then # the disk is new, as it is after a power cut but not after a reboot
    cp -a /files/. /new
    echo "$name" >/new/etc/hostname
    for unit in nfs-server.service nfs-client.target rpcbind.service getty.target timers.target; do # a quicker boot
        ln -s /dev/null "/new/etc/systemd/system/$unit"
    done
    uid=1000
    for user in alice bob ext4 xfs btrfs; do
        echo "$user:*:$uid:$uid::/home/$user:/bin/sh" >>/new/etc/passwd
        echo "$user:x:$uid:" >>/new/etc/group
        mkdir "/new/home/$user"
        cp -p /files/etc/ssh/key "/new/etc/ssh/key-$user"
        chown $uid:$uid "/new/home/$user" "/new/etc/ssh/key-$user"
        uid=$((uid + 1))
    done
fi
[ "$manager" != systemd ] || exec switch_root /new /lib/systemd/systemd

mount -t ext4 -o ro /dev/vdb /new/usr/local
mount -t proc none /new/proc
mount -t sysfs none /new/sys
mount -t tmpfs -o mode=755 none /new/run
mkdir /dev/shm /new/run/sshd
mount -t tmpfs none /dev/shm
ln -s /proc/self/fd /dev/fd
ln -s fd/0 /dev/stdin
ln -s fd/1 /dev/stdout
ln -s fd/2 /dev/stderr
chmod 666 /dev/fuse
mount --move /dev /new/dev
exec switch_root /new /bin/sh -c '/usr/sbin/sshd -D & wait' # a shell that waits also reaps orphans
