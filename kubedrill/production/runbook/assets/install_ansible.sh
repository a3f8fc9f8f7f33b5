#!/bin/sh
# Installs the distribution's programs and Ansible's wheels, which lie in /build.
# /opt/python exists if Ansible brings its own Python. The argument is the newest Python that Ansible supports, or empty.
set -eu
tar --extract --file /build/programs.tar --directory / --keep-directory-symlink
ldconfig
site=/usr/lib/python3/dist-packages
if [ -d /opt/python ]; then
    # Its OpenSSL looks for authorities in the directory where it was compiled.
    cat >/usr/bin/ansible-python <<'SCRIPT'
#!/bin/sh
export SSL_CERT_FILE="${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}"
exec /opt/python/bin/python3 "$@"
SCRIPT
    chmod 755 /usr/bin/ansible-python
    own_site=$(ansible-python -c 'import site; print(site.getsitepackages()[0])')
    # The distribution's libraries come last.
    echo $site >"$own_site/distribution.pth"
else
    ln -s python3 /usr/bin/ansible-python
fi
found=$(ansible-python -c 'import sys; print("%d.%d" % sys.version_info[:2])')
if [ -n "$1" ] && dpkg --compare-versions "$found" gt "$1"; then
    echo "this Ansible supports Python up to $1, and the nodes have $found: choose a newer one with --ansible"
    exit 1
fi
rm -rf $site/kubernetes $site/kubernetes-*
for wheel in /build/*.whl; do
    case $wheel in
    *-any.whl) python3 -m zipfile --extract "$wheel" $site ;;
    *) python3 -m zipfile --extract "$wheel" "$own_site" ;;
    esac
done
rm -r /build
# No container keeps what it compiles.
ansible-python -m compileall -qq $site/ansible || true
for name in adhoc config doc galaxy inventory playbook vault; do
    printf '#!/bin/sh\nexec ansible-python -P -m ansible %s "$@"\n' $name >/usr/bin/ansible-$name
    chmod 755 /usr/bin/ansible-$name
done
mv /usr/bin/ansible-adhoc /usr/bin/ansible
# The imports also compile these libraries.
ansible-python -c 'import jmespath, jsonpatch, kubernetes, netaddr, resolvelib'
ansible-python -c 'from ansible.module_utils.urls import make_context
assert make_context().get_ca_certs(), "Ansible trusts no certificate authority"'
LANG=C.UTF-8 ansible-playbook --version </dev/null
