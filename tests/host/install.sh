#!/bin/sh
# Hooks of mmdebstrap that turn Debian into an ordinary host: install.sh before|after ROOT
set -eu
root=$2

before() {
    # Docker comes from Debian's next release, which has the newest. All else is the stable release.
    sed -n '1s/ trixie / forky /p' "$root/etc/apt/sources.list" >"$root/etc/apt/sources.list.d/next.list"
    cat >"$root/etc/apt/preferences.d/docker" <<END
Package: containerd docker-cli docker.io runc tini tini-static
Pin: release n=forky
Pin-Priority: 900

Package: *
Pin: release n=forky
Pin-Priority: -1
END
    # An initrd with all drivers takes long to make, and to unpack at each boot.
    mkdir -p "$root/etc/initramfs-tools/conf.d" "$root/usr/share/initramfs-tools/modules.d"
    echo MODULES=list >"$root/etc/initramfs-tools/conf.d/few"
    printf '%s\n' virtio_pci virtio_blk crc32c ext4 >"$root/usr/share/initramfs-tools/modules.d/disk"
}

after() {
    echo host >"$root/etc/hostname"
    echo "127.0.0.1 localhost host" >"$root/etc/hosts"
    echo "shared /mnt 9p ro,trans=virtio,msize=512000 0 0" >"$root/etc/fstab"
    # QEMU's network has these addresses. Its DHCP server names no gateway if the network is closed.
    printf '%s\n' '[Match]' 'Name=eth0' '[Network]' 'Address=10.0.2.15/24' 'Gateway=10.0.2.2' \
        'LinkLocalAddressing=no' 'IPv6AcceptRA=no' >"$root/etc/systemd/network/eth0.network"
    chroot "$root" sh -eu <<'END'
systemctl --quiet enable systemd-networkd
# They would start at random moments, and take the processor from a drill.
systemctl --quiet mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer fstrim.timer
useradd --create-home --shell /bin/bash --groups docker user
for home in /root /home/user; do install -D -m 644 /given/key.pub $home/.ssh/authorized_keys; done
mv /given/python /opt/python && ln -s /opt/python/bin/python3 /opt/python/bin/python3.15 /usr/local/bin/
python3 -m venv /home/user/venv
/home/user/venv/bin/pip install --quiet --no-index --no-deps /given/*.whl
for site in /home/user/venv/lib/python*/site-packages; do echo /home/user/kubedrill >"$site/kubedrill.pth"; done
chown -R user: /home/user
rm -r /given
END
    echo "nameserver 10.0.2.3" >"$root/etc/resolv.conf"
}

case $1 in
before) before ;;
after) after ;;
esac
