# The node image: rootfs + container runtime + files/. It knows no Kubernetes version; that comes from the image store.
ARG ROOTFS
FROM ${ROOTFS}
COPY bin/ /usr/local/bin/
COPY cni/ /opt/cni/bin/
COPY files/ /
# /var of a node is a volume, which the engine fills file by file: dpkg's thousand took it 0.9 s. Generators and modules
# are for computers with disks and boot parameters of their own. What systemd-sysusers would add at a boot is there. A
# kubelet that finds no folder of manifests at its start looks again after up to 20 s. A host's AppArmor confines
# programs in containers, too, by their path: Ubuntu 25.10 lets /usr/bin/curl read little, but /usr/local/bin/curl all.
# The kernel is the host's: the distribution's sysctls go, and scripts guard its swap and modules.
# Consoles and keys are the host's, too. So logind, which only a graceful shutdown unmasks, sees no devices.
# runc may bring a newer libseccomp, which must come before the distribution's.
RUN (cd /usr/bin && cp curl dig nslookup ping tar tcpdump /usr/local/bin/) \
 && { [ -e /usr/local/sbin/runc ] || cp "$(command -v runc)" /usr/local/sbin/; } \
 && echo /usr/local/lib >/etc/ld.so.conf.d/00-runc.conf && ldconfig && runc --version \
 && mkdir -p /usr/lib/sysimage /etc/kubernetes/manifests && mv /var/lib/dpkg /usr/lib/sysimage/dpkg && ln -s ../../usr/lib/sysimage/dpkg /var/lib/dpkg \
 && mkdir -p /etc/systemd/system-generators \
 && for one in cryptsetup debug fstab getty gpt-auto hibernate-resume integritysetup rc-local run system-update sysv veritysetup; do \
    ln -s /dev/null "/etc/systemd/system-generators/systemd-$one-generator"; done \
 && for one in configfs dm_mod drm efi_pstore fuse loop; do systemctl mask "modprobe@$one.service"; done \
 && systemctl mask sys-kernel-debug.mount sys-kernel-tracing.mount sys-kernel-config.mount sys-fs-fuse-connections.mount \
 && systemctl set-default multi-user.target \
 && systemctl enable containerd.service kubelet.service kubedrill-cni.path kubedrill-cni-first.path kubedrill-reboot.service \
 && systemctl disable haproxy.service chrony.service \
 && systemctl mask systemd-udevd.service systemd-udev-trigger.service systemd-udevd-control.socket \
    systemd-udevd-kernel.socket systemd-modules-load.service systemd-remount-fs.service getty.target console-getty.service \
    systemd-logind.service apt-daily.timer apt-daily-upgrade.timer fstrim.timer e2scrub_all.timer e2scrub_reap.service \
    systemd-sysctl.service systemd-binfmt.service systemd-networkd.service systemd-resolved.service \
    systemd-timesyncd.service nftables.service dpkg-db-backup.timer \
 && printf '# The kernel is not this computer'"'"'s alone: its messages stay with the host.\n[Journal]\nReadKMsg=no\n' \
    >/etc/systemd/journald.conf.d/container.conf \
 && mkdir -p /etc/systemd/logind.conf.d /etc/systemd/system/systemd-logind.service.d \
 && { printf '[Login]\nNAutoVTs=0\nReserveVT=0\n'; \
    printf 'Handle%s=ignore\n' PowerKey RebootKey SuspendKey HibernateKey LidSwitch LidSwitchDocked; } \
    >/etc/systemd/logind.conf.d/container.conf \
 && printf '[Service]\nPrivateDevices=yes\nDeviceAllow=\n' >/etc/systemd/system/systemd-logind.service.d/container.conf \
 && rm -f /usr/lib/sysctl.d/*.conf && find /etc/sysctl.d -name '*.conf' ! -name '99-*' -delete \
 && for one in swapon swapoff; do real=$(dpkg-query --search "*sbin/$one" | sed -n 's/^[a-z-]*: //p') \
    && dpkg-divert --quiet --local --rename --divert "$real.real" "$real" \
    && ln -s /usr/local/sbin/kubedrill-swap "$real" || exit 1; done \
 && for one in modprobe rmmod; do ln -s kubedrill-modules "/usr/local/sbin/$one"; done \
 && rm -f /etc/machine-id && touch /etc/machine-id /etc/.updated /var/.updated
ENV container=docker
STOPSIGNAL SIGRTMIN+3
ENTRYPOINT ["/usr/local/sbin/kubedrill-entrypoint"]
