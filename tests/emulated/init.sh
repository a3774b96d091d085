# The first process of the emulated machine.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin:/busybox HOME=/root PYTHONPATH=/opt
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mount -t cgroup2 cgroup /sys/fs/cgroup
ln -s /proc/self/fd /dev/fd
ln -s fd/0 /dev/stdin
rm -rf /var/run
ln -s /run /var/run
touch /etc/resolv.conf
mkdir /busybox /dev/shm
/bin/busybox --install -s /busybox
hostname emulated
ip link set lo up
/sbin/modprobe --all fuse overlay
cd /opt

# A container gets a cgroup as its root, which the entrypoint must share with its own Docker engine.
cgroup=/sys/fs/cgroup
echo +cpu +cpuset +io +memory +pids >$cgroup/cgroup.subtree_control
mkdir $cgroup/container
echo $$ >$cgroup/container/cgroup.procs
umount $cgroup
/usr/bin/unshare --cgroup /bin/sh -c "mount -t cgroup2 cgroup $cgroup && exec sh /entrypoint.sh sh /command"
echo "the command exited with $?"
poweroff -f
