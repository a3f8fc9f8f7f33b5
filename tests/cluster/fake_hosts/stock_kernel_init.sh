#!/busybox sh
# Process 1 of the VM of stock_kernel.py. It runs /given/test/script.sh among the mounts of a Docker
# container, prints the exit status, and powers off. It must not list the attributes of /sys.
set -eu
/busybox mkdir -p /bin /dev /disk /container
/busybox --install -s /bin
export PATH=/bin
mount -t devtmpfs dev /dev
for module in /modules/*; do
    insmod "$module"
done
mount -t ext4 /dev/vda /disk
mkdir /disk/upper /disk/work /disk/volume
layers=lowerdir=/given:/disk/image,upperdir=/disk/upper,workdir=/disk/work
mount -t overlay -o "$layers" overlay /container

cd /container
mkdir -p proc sys dev build store
touch .dockerenv
mount -t proc -o nosuid,nodev,noexec proc proc
mount -t sysfs -o ro,nosuid,nodev,noexec sysfs sys
mount -t tmpfs -o nosuid,mode=755 tmpfs dev
mkdir dev/pts dev/shm
mount -t devpts devpts dev/pts
mount -t tmpfs shm dev/shm
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty dev/
ln -s /proc/self/fd dev/fd
ln -s pts/ptmx dev/ptmx
for file in hostname hosts resolv.conf; do
    touch "/disk/$file" "etc/$file"
    mount -o bind "/disk/$file" "etc/$file"
done
mount -o bind /disk/volume store

ip link set lo up
if [ -d /given/test/www ]; then
    # containerd takes the media type of a manifest from the response.
    echo '.oci:application/vnd.oci.image.manifest.v1+json' >/httpd.conf
    httpd -p 127.0.0.1:80 -h /given/test/www -c /httpd.conf
fi

status=0
path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
chroot . /usr/bin/env -i "PATH=$path" HOME=/root bash -euo pipefail /test/script.sh \
    </dev/null >/output 2>&1 || status=$?
echo "BEGIN OF OUTPUT"
cat /output
echo "EXIT STATUS $status"
# stty waits until the serial port has sent everything.
stty sane
poweroff -f
