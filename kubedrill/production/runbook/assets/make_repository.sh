#!/bin/sh
# Makes signed repositories for apt at the official paths, and starts their server:
# make_repository.sh HOST STORES VERSION...
set -eu
host=$1 stores=$2
shift 2
mkdir -p /srv/www /srv/work
cd /srv/work
export GNUPGHOME=/srv/work/gnupg
mkdir -m 700 $GNUPGHOME
gpg --quiet --batch --passphrase '' --quick-generate-key kubedrill ed25519 sign never
gpg --export >keyring.gpg
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj "/CN=$host" \
    -addext "subjectAltName=DNS:$host" -keyout server.key -out server.crt 2>/dev/null

architecture=$(dpkg --print-architecture)
for version; do
    repository=/srv/www/core:/stable:/v${version%.*}/deb
    mkdir -p "$repository/$architecture"
    for name in kubeadm kubelet kubectl; do
        file=$architecture/${name}_$version-1.1_$architecture.deb
        install -D "$stores/v$version/bin/$name" $name/usr/bin/$name
        mkdir -m 755 $name/DEBIAN
        # As in register_packages.sh. apt takes a package with other fields for another version.
        printf 'Package: %s\nVersion: %s\nArchitecture: %s\nMaintainer: kubedrill\nDescription: %s\n' \
            $name "$version-1.1" "$architecture" $name | tee $name/DEBIAN/control
        dpkg-deb -Znone --build $name "$repository/$file" >/dev/null
        rm -r $name
        sum=$(openssl dgst -sha256 -r "$repository/$file" | cut -c -64)
        printf 'Filename: %s\nSize: %s\nSHA256: %s\n\n' "$file" "$(stat -c %s "$repository/$file")" "$sum"
    done >>"$repository/Packages"
done

for repository in /srv/www/core:/stable:/*/deb; do
    cd "$repository"
    printf 'Origin: kubedrill\nDate: %s\nSHA256:\n %s %s Packages\n' "$(date --utc --rfc-email)" \
        "$(sha256sum <Packages | cut -c -64)" "$(stat -c %s Packages)" >Release
    gpg --batch --clearsign --output InRelease Release
    gpg --batch --armor --detach-sign --output Release.gpg Release
    gpg --armor --export >Release.key
done
gpgconf --kill gpg-agent
python3 -I /var/lib/kubedrill-runbook/serve.py </dev/null >/srv/work/log 2>&1
