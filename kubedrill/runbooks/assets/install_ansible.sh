#!/bin/sh
# Installs the distribution's programs and Ansible's wheels, which lie in /build.
set -eu
tar --extract --file /build/programs.tar --directory / --keep-directory-symlink
ldconfig
site=/usr/lib/python3/dist-packages
for wheel in /build/*.whl; do
    python3 -m zipfile --extract "$wheel" $site
done
rm -r /build
# No container keeps what it compiles.
python3 -m compileall -qq $site/ansible || true
for name in adhoc config doc galaxy inventory playbook vault; do
    printf '#!/bin/sh\nexec python3 -P -m ansible %s "$@"\n' $name >/usr/bin/ansible-$name
    chmod 755 /usr/bin/ansible-$name
done
mv /usr/bin/ansible-adhoc /usr/bin/ansible
LANG=C.UTF-8 ansible-playbook --version </dev/null
