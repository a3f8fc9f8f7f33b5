#!/bin/sh
# Runs first at each boot of a node: keeps a runbook from the host's kernel and devices.
set -eu
cd /var/lib/kubedrill-runbook
# Docker's resolver is out of reach, and Docker writes /etc/hosts anew at each start.
missing=$(grep -vxFf /etc/hosts hosts) && echo "$missing" >>/etc/hosts
# kubedrill-sysctls protects /proc/sys. Services lack the capabilities for the clock and for modules.
mount -o remount,bind,ro /sys
for path in /proc/sysrq-trigger /proc/irq /proc/bus /proc/fs /proc/acpi /proc/scsi; do
    [ ! -e $path ] || mountpoint -q $path || mount --bind -o ro $path $path
done
# With --privileged, the node's own /dev has a copy of each device of the host.
if [ "$(findmnt --noheadings --output FSTYPE /dev | tail -n 1)" = tmpfs ]; then
    find /dev -xdev '(' -type b -o -name mem -o -name port -o -name 'rtc*' -o -name 'watchdog*' ')' \
        ! -type d -delete
fi
