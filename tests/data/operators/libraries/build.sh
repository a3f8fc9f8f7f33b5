#!/bin/sh
# build.sh DIRECTORY: build a controller on each library that controller_advice.py knows, on Debian 12.
# DIRECTORY/app then belongs at /app of the image of ../shapes, with the entry point /app/start.sh.
set -eu
here=$(realpath "$(dirname "$0")")
mkdir -p "$1/app" && cd "$1"
cp -r "$here"/java/* "$here"/rust/* .
cp "$here"/*.py "$here"/mirror.mjs "$here"/start.sh app/
cargo build --quiet && cp target/debug/mirror app/
for package in kubernetes==37.0.3 kopf==1.43.0 kopf==1.45.2; do
    [ -d app/$package ] || pip install --quiet --python-version=3.11 --only-binary=:all: --target=app/$package $package
done
[ -d app/node ] || micromamba create --quiet --yes --prefix "$PWD/app/node" --channel conda-forge nodejs=24
npm install --silent --prefix app @kubernetes/client-node@2.0.2
jars() { mvn -q -B dependency:copy-dependencies -Dgroup="$1" -Dartifact="$2" -Drelease="$3" -DoutputDirectory="app/$2"; }
jars io.fabric8 kubernetes-client 8.0.0
jars io.fabric8 kubernetes-httpclient-okhttp 8.0.0
jars io.kubernetes client-java 27.0.1
javac -cp 'app/kubernetes-client/*' -d app Fabric8.java
javac -cp 'app/client-java/*' -d app Official.java
[ -d app/jre ] || jlink --output app/jre --add-modules java.se,jdk.unsupported,jdk.crypto.ec,jdk.net
